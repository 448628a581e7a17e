/* SPDX-License-Identifier: MIT */
#include "fuse/file/writeback_errors.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/report.h"
#include "fuse/cache/notify.h"
#include "fuse/caller/process.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/request/request.h"

/* ---- Unsynced errors ---- */

static struct unsynced_error *find_unsynced(struct mount *m, uint64_t ino)
{
    struct writeback_errors *all = &m->files->writeback_errors;
    for (unsigned i = 0; i < all->count; i++)
        if (all->unsynced[i].ino == ino)
            return &all->unsynced[i];
    return NULL;
}

static void remove_unsynced(struct mount *m, struct unsynced_error *e)
{
    struct writeback_errors *all = &m->files->writeback_errors;
    all->count--;
    memmove(e, e + 1, (size_t)(all->unsynced + all->count - e) * sizeof(*e));
}

static struct unsynced_error *add_unsynced(struct mount *m, uint64_t ino, int error)
{
    struct writeback_errors *all = &m->files->writeback_errors;
    struct unsynced_error *e = find_unsynced(m, ino);
    if (!e) {
        if (all->count == WRITEBACK_MOST_UNSYNCED)
            remove_unsynced(m, all->unsynced);
        e = &all->unsynced[all->count++];
        *e = (struct unsynced_error){.ino = ino};
    }
    e->error = error;
    return e;
}

static void warn(const struct unsynced_error *e)
{
    static thread_local uint64_t reported_us;
    if (report_is_due(&reported_us))
        report_warn("a writeback of inode %" PRIu64 " has failed: %s. Its mapping has ended "
                    "without msync(2), so the program may have missed the error",
                    e->ino, strerror(-e->error));
}

void writeback_errors_abandon(struct mount *m, uint64_t ino, int error)
{
    struct unsynced_error *e = add_unsynced(m, ino, error);
    e->is_abandoned = true;
    warn(e);
}

/* ---- A writeback fails ---- */

static bool may_have_stored(const struct handle *h)
{
    return handle_may_be_mapped(h) && h->opened && h->id.key <= h->inode->last_paged_handle;
}

static bool may_have_lost_stores(const struct handle *h)
{
    return h->writeback_error && may_have_stored(h);
}

static bool is_fenced(const struct handle *h)
{
    return fence_is_lost_or_fenced(&h->fence);
}

/* Of a reader, only the thread is recorded. */
static bool is_opened_by_any(const struct handle *h, const struct array *processes)
{
    const pid_t *all = (const void *)processes->data;
    const pid_t opener = h->opening_process ? h->opening_process : process_id(h->opener);
    for (size_t i = 0; i < processes->bytes / sizeof(*all); i++)
        if (all[i] == opener)
            return true;
    return false;
}

static bool is_open_in(const struct handle *h, unsigned cache)
{
    return h->opened && !h->released && h->cache_number == cache;
}

/* `through` is the id of the WRITE's handle, which is never exempt. */
static void keep(struct inode *inode, uint64_t through, unsigned cache, int status)
{
    struct array openers = {0};
    if (inode->last_paged_handle < through)
        inode->last_paged_handle = through;
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (is_open_in(h, cache) && may_have_stored(h))
            array_append(&openers, &h->opening_process, sizeof(h->opening_process));
    if (openers.bytes == 0)
        return;
    inode->has_unreported_error = true;
    add_unsynced(inode->mount, inode->link.key, status);
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        if (is_open_in(h, cache) && (may_have_stored(h) || is_opened_by_any(h, &openers))) {
            h->writeback_error = status;
            handle_record(h);
        }
    }
    array_free(&openers);
}

/* With ENOTCONN the FSYNC would be left to the successor (keeper/ledger_updates.c). */
static int error_for_fsync(const struct request *r, int status)
{
    return status == -ENOTCONN && r->mount->ledger_updates->leaves_mount ? -ETIMEDOUT : status;
}

static int amend_writeback(struct request *r, int status)
{
    if (status < 0)
        keep(r->handle->inode, r->handle->id.key, r->handle->cache_number,
             error_for_fsync(r, status));
    return 0;
}

/* A handle that may have stored to its pages was released meanwhile. */
static int amend_abandoned_writeback(struct request *r, int status)
{
    if (status < 0)
        writeback_errors_abandon(r->mount, r->handle->inode->link.key, error_for_fsync(r, status));
    return amend_writeback(r, status);
}

/* A stale handle needs no error of its own, since all its calls fail. */
static void follow_stale_handle(struct mount *m, const struct fuse_in_header *in)
{
    struct writeback_errors *all = &m->files->writeback_errors;
    if (in->opcode != FUSE_FSYNC && in->opcode != FUSE_RELEASE)
        return;
    const uint64_t handle = in->opcode == FUSE_FSYNC
                                ? ((const struct fuse_fsync_in *)(in + 1))->fh
                                : ((const struct fuse_release_in *)(in + 1))->fh;
    for (struct unsynced_error *e = all->unsynced; e < all->unsynced + all->count; e++) {
        if (e->stale_handle != handle)
            continue;
        if (in->opcode == FUSE_FSYNC)
            remove_unsynced(m, e);
        else
            writeback_errors_abandon(m, e->ino, e->error);
        return;
    }
}

void writeback_errors_refuse(struct mount *m, const struct fuse_in_header *in, int status)
{
    struct {
        struct fuse_in_header in;
        struct fuse_write_in write;
    } copy;
    if (ledger_is_writeback(in))
        memcpy(&copy, in, sizeof(copy));
    if (!ledger_is_writeback(in) || !epoch_translate(m->epoch, &copy.in) ||
        nodeid_is_own(copy.in.nodeid)) {
        follow_stale_handle(m, in);
        reply_threads_answer(m, in, status);
        return;
    }
    const uint64_t ino = inode_resolve(m, copy.in.nodeid);
    struct inode *inode = inode_find(m, ino);
    if (!handle_find(m, copy.write.fh)) /* a stale one that has a record is lost */
        add_unsynced(m, ino, status)->stale_handle = copy.write.fh;
    if (inode)
        keep(inode, copy.write.fh, epoch_cache_of(&copy.in), status);
    /* A holder's mapping must not go back (writeback/failed_pages.h). */
    if (!inode || !lock_has_owners(&inode->lock))
        notify_drop_pages_later(m, copy.in.nodeid); /* they hold what was never written */
    struct fuse_write_out written = {.size = copy.write.size};
    struct fuse_out_header out = {.len = sizeof(out) + sizeof(written), .unique = in->unique};
    (void)reply_threads_write(m, (struct iovec[]){{&out, sizeof(out)}, {&written, sizeof(written)}},
                              2);
}

/* ---- Reports ---- */

/* It leaves the error for FSYNC, since it may close a child's copy. The errno is the kernel's. */
int writeback_errors_flush(struct handle *handle)
{
    if (!may_have_lost_stores(handle) || !handle->inode->has_unreported_error)
        return 0;
    handle->inode->has_unreported_error = false;
    return handle->writeback_error == -ENOSPC ? -ENOSPC : -EIO;
}

static int amend_flush(struct request *r, int status)
{
    const int error = writeback_errors_flush(r->handle);
    return error ? error : status;
}

void writeback_errors_watch(struct request *r)
{
    r->amend = r->opcode == FUSE_FLUSH ? amend_flush : amend_writeback;
}

/* An FSYNC may overtake the RELEASE of a process that has exited. */
static bool is_due(const struct unsynced_error *e, const struct inode *inode, pid_t thread)
{
    const pid_t caller = process_id(thread);
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode) {
        if (!may_have_lost_stores(h))
            continue;
        const pid_t opener = h->opening_process;
        const bool is_gone = h->released || (opener && process_has_exited(opener));
        if (is_gone ? !is_fenced(h) : opener == caller)
            return true;
    }
    return e->is_abandoned;
}

/* The ledger forgets the error after the reply, since a crash would have the FSYNC repeated. */
bool writeback_errors_fail_fsync(struct fuse_req *req, struct handle *handle)
{
    struct inode *inode = handle->inode;
    struct unsynced_error *e = find_unsynced(handle->mount, inode->link.key);
    int error = handle->writeback_error;
    if (!error && e && is_due(e, inode, fuse_req_ctx(req)->pid))
        error = e->error;
    if (!error)
        return false;
    fuse_reply_err(req, -error);
    if (e)
        remove_unsynced(handle->mount, e);
    inode->has_unreported_error = false;
    handle->writeback_error = 0;
    handle_record(handle);
    return true;
}

/* Before Linux 6.16 munmap(2) does not wait for the WRITE, which may use another handle. */
static void abandon_writebacks(const struct handle *handle)
{
    if (handle_is_special(handle) || !may_have_stored(handle) || is_fenced(handle))
        return;
    list_for_each_entry (struct request, r, &handle->mount->requests->watchdog.live, in_watchdog)
        if (r->amend == amend_writeback && !request_is_detached(r) &&
            r->handle->inode == handle->inode)
            r->amend = amend_abandoned_writeback;
}

void writeback_errors_release(const struct handle *handle)
{
    abandon_writebacks(handle);
    if (!may_have_lost_stores(handle))
        return;
    struct unsynced_error *e = find_unsynced(handle->mount, handle->inode->link.key);
    if (e) {
        e->is_abandoned |= !is_fenced(handle);
        warn(e);
    }
}

/* Whether another handle's FSYNC has failed is not recorded, so it may be reported once more. */
void writeback_errors_restore(struct mount *m)
{
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount)
        if (may_have_lost_stores(h))
            add_unsynced(m, h->inode->link.key, h->writeback_error);
}
