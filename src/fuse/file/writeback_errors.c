/* SPDX-License-Identifier: MIT */
#include "fuse/file/writeback_errors.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "fuse/file/handle.h"
#include "fuse/keeper/ledger.h"
#include "fuse/request/request.h"

/* ---- Processes ---- */

static struct owed_error *find_owed(const struct inode *inode, pid_t thread)
{
    struct owed_error *all = inode->mount->files.writeback_errors.owed;
    for (struct owed_error *o = all; o < all + WRITEBACK_MOST_OWED; o++)
        if (o->ino == inode->link.key && o->process.id == process_id(thread))
            return o;
    return NULL;
}

static void owe_opener(const struct handle *handle)
{
    struct writeback_errors *all = &handle->mount->files.writeback_errors;
    const pid_t id = handle->opening_process;
    if (!id || process_has_exited(id))
        return;
    struct owed_error *o = find_owed(handle->inode, id);
    if (!o)
        o = &all->owed[all->next++ % WRITEBACK_MOST_OWED];
    *o = (struct owed_error){.ino = handle->inode->link.key,
                             .process = {.thread = id, .id = id, .seen_us = clock_boot_us()},
                             .error = handle->writeback_error};
}

static void note_report(struct inode *inode, struct owed_error *owed)
{
    inode->has_unreported_error = false;
    if (owed)
        owed->ino = 0;
}

/* ---- A writeback fails ---- */

static bool may_have_stored(const struct handle *h)
{
    return handle_may_be_mapped(h) && h->opened && !h->released &&
           h->id.key <= h->inode->last_paged_handle;
}

/* `through` is the id of the WRITE's handle. */
static void keep(struct inode *inode, uint64_t through, unsigned cache, int status)
{
    if (status == -ENOTCONN && inode->mount->recording.leaves_mount)
        status = -ETIMEDOUT; /* or the FSYNC would be left to the successor (keeper/recording.c) */
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        if (h->id.key != through && (h->cache != cache || !may_have_stored(h)))
            continue;
        inode->has_unreported_error = true;
        h->writeback_error = status;
        handle_record(h);
        owe_opener(h);
    }
}

static int amend_writeback(struct request *r, int status)
{
    if (status < 0)
        keep(r->handle->inode, r->handle->id.key, r->handle->cache, status);
    return 0;
}

/* If the WRITE's own handle is stale, all its calls fail anyway. */
void writeback_errors_refuse(struct mount *m, const struct fuse_in_header *in, int status)
{
    struct {
        struct fuse_in_header in;
        struct fuse_write_in write;
    } copy;
    if (ledger_is_writeback(in))
        memcpy(&copy, in, sizeof(copy));
    if (!ledger_is_writeback(in) || !epoch_translate(&m->epoch, &copy.in) ||
        nodeid_is_own(copy.in.nodeid)) {
        replier_answer(m, in, status);
        return;
    }
    struct inode *inode = inode_find(m, inode_resolve(m, copy.in.nodeid));
    if (inode)
        keep(inode, copy.write.fh, epoch_cache_of(&copy.in), status);
    struct fuse_write_out written = {.size = copy.write.size};
    struct fuse_out_header out = {.len = sizeof(out) + sizeof(written), .unique = in->unique};
    (void)replier_write(m, (struct iovec[]){{&out, sizeof(out)}, {&written, sizeof(written)}}, 2);
}

/* ---- Reports ---- */

/* It leaves the error for FSYNC, since it may close a child's copy. The errno is the kernel's. */
int writeback_errors_flush(struct handle *handle, pid_t thread)
{
    if (!handle->writeback_error || !handle->inode->has_unreported_error)
        return 0;
    note_report(handle->inode, find_owed(handle->inode, thread));
    return handle->writeback_error == -ENOSPC ? -ENOSPC : -EIO;
}

static int amend_flush(struct request *r, int status)
{
    const int error = writeback_errors_flush(r->handle, r->caller);
    return error ? error : status;
}

void writeback_errors_watch(struct request *r)
{
    r->amend = r->opcode == FUSE_FLUSH ? amend_flush : amend_writeback;
}

/* The ledger forgets the error after the reply, since a crash would have the FSYNC repeated. */
bool writeback_errors_fail_fsync(struct fuse_req *req, struct handle *handle)
{
    struct process caller = {.thread = fuse_req_ctx(req)->pid};
    struct owed_error *owed = find_owed(handle->inode, caller.thread);
    if (owed && !process_is_same(&owed->process, &caller))
        owed = NULL; /* its id was used again */
    if (!handle->writeback_error && !owed)
        return false;
    fuse_reply_err(req, handle->writeback_error ? -handle->writeback_error : -owed->error);
    note_report(handle->inode, owed);
    handle->writeback_error = 0;
    handle_record(handle);
    return true;
}

void writeback_errors_release(const struct handle *handle)
{
    static _Thread_local uint64_t reported_us;
    if (handle->writeback_error && handle->inode->has_unreported_error &&
        report_is_due(&reported_us))
        report_warn("a writeback of inode %" PRIu64 " has failed: %s. Its mapping has ended "
                    "without msync(2), so the program has got no error",
                    handle->inode->link.key, strerror(-handle->writeback_error));
}
