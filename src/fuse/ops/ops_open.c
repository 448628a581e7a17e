/* SPDX-License-Identifier: MIT */
/*
 * ops_open.c - descriptors: open, create, close, fsync, poll.
 *
 *     open(2)                        replicated when
 *     O_WRONLY|O_TRUNC               with the first write (deferred.h)
 *     O_WRONLY|O_CREAT, new name     with the first write
 *     O_EXCL, or O_RDWR with either  at once
 *     anything else                  nothing to replicate
 *
 * Small values are read and written by direct I/O: the kernel's page cache fetches sizes and pages
 * separately, so it cannot show one version. O_RDWR descriptors and large files use the page cache,
 * because MAP_SHARED needs it.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>

#include "base/clock.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/request/caller.h"
#include "fuse/request/request.h"
#include "fuse/special/event_file.h"
#include "fuse/special/special.h"
#include "store/apply/permit.h"

enum { FMODE_EXEC = 040 };

static bool is_write_only(int flags)
{
    return (flags & O_ACCMODE) == O_WRONLY;
}

/* To run a file needs no right to read it; the kernel says so by a flag of its own. */
static unsigned wanted_access(int flags)
{
    if (flags & FMODE_EXEC)
        return PERMIT_EXECUTE;
    bool reads = (flags & O_ACCMODE) != O_WRONLY, writes = (flags & O_ACCMODE) != O_RDONLY;
    return (reads ? PERMIT_READ : 0) | (writes ? PERMIT_WRITE : 0);
}

static void prepare(struct request *r, uint64_t size_bytes)
{
    bool small = size_bytes <= PINS_VALUE_BYTES && (r->fi.flags & O_ACCMODE) != O_RDWR;
    r->fi.fh = (uint64_t)(uintptr_t)r->handle;
    r->fi.direct_io = small;
    r->handle->pinned = small;
    if (!small)
        handle_set_paged(r->handle);
}

static void fail_open(struct request *r, int status)
{
    deferred_abandon(r->handle);
    request_reply(r, status);
}

/* ---- OPEN ---- */

static void reply_open(struct request *r, const struct store_attr *attr)
{
    struct handle *handle = r->handle;
    prepare(r, attr->size_bytes);
    if (!request_reply_open(r))
        deferred_abandon(handle); /* the caller died: no RELEASE will come */
}

static void open_truncated(struct request *r, int status, const struct store_result *result)
{
    if (status < 0)
        fail_open(r, status);
    else
        reply_open(r, &result->attr);
}

static void truncate_now(struct request *r, const struct store_attr *attr)
{
    uint32_t uid = fuse_req_ctx(r->fuse)->uid;
    struct command command = {.op = COMMAND_SETATTR,
                              .flags = uid ? COMMAND_KILL_SUID : 0,
                              .ino = attr->ino,
                              .set = COMMAND_SET_SIZE};
    request_change(r, &command, open_truncated);
}

static int open_query(struct request *r)
{
    int status = store_getattr(r->store, r->ino, &r->attr);
    if (status < 0 || !revocation_is_recent(r->mount))
        return status;
    return caller_access(r->fuse, r->store, &r->attr, wanted_access(r->fi.flags));
}

static void opened(struct request *r)
{
    if (r->status == 0 && revocation_is_unchecked(r))
        r->status = -ESTALE;
    if (r->status < 0) {
        fail_open(r, r->status); /* ESTALE, on which the kernel walks the path again */
        return;
    }
    if (r->attr.nlink == 0 && store_is_orphan(r->mount->store, r->ino))
        r->handle->inode->orphan = true;
    revocation_opened(r);
    bool truncate = r->fi.flags & O_TRUNC;
    if (truncate && !is_write_only(r->fi.flags)) {
        truncate_now(r, &r->attr);
        return;
    }
    if (truncate)
        deferred_truncation(r->handle, r->attr.version, fuse_req_ctx(r->fuse)->uid);
    reply_open(r, &r->attr);
}

static void open_ask(struct request *r)
{
    r->ino = handle_ino(r->handle);
    revocation_begin_open(r);
    request_ask(r, open_query, opened);
}

static void open_start(struct request *r)
{
    bool change = (r->fi.flags & O_TRUNC) && !is_write_only(r->fi.flags);
    enum deferred_need need = change ? DEFERRED_CHANGE : DEFERRED_LOOK;
    if (nodeid_is_local(r->nodeid) || !deferred_hold(r, need, handle_ino(r->handle), open_start))
        request_look(r, open_ask);
}

static void open_special(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi)
{
    struct handle *handle;
    int status = special_open(fuse_req_userdata(req), nodeid, fi->flags, &handle);
    if (status < 0) {
        fuse_reply_err(req, -status);
        return;
    }
    fi->fh = (uint64_t)(uintptr_t)handle;
    fi->direct_io = true;
    if (fuse_reply_open(req, fi) != 0)
        special_close(handle);
}

void op_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    if (special_is_events(nodeid)) {
        event_file_open(req, nodeid, fi);
        return;
    }
    if (nodeid_is_special(nodeid)) {
        open_special(req, nodeid, fi);
        return;
    }
    bool writes = (fi->flags & O_ACCMODE) != O_RDONLY || (fi->flags & O_TRUNC);
    if (nodeid_is_local(nodeid) && writes) {
        fuse_reply_err(req, EROFS);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->fi = *fi;
    /* Counted before anything is asked, so that an unlink in between keeps the content. */
    r->handle = handle_open(r->mount, nodeid, fi->flags, r->caller);
    open_start(r);
}

/* ---- CREATE ---- */

static void reply_create(struct request *r, const struct store_attr *attr)
{
    struct handle *handle = r->handle;
    prepare(r, attr->size_bytes);
    if (!request_reply_create(r, attr))
        deferred_abandon(handle);
}

/* What a new file will look like; the group is that of a setgid directory. */
static struct store_attr attr_of_new(struct request *r, const struct store_attr *parent)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(r->fuse);
    int64_t now_ns = (int64_t)clock_real_ns();
    return (struct store_attr){.ino = r->ino,
                               .mode = S_IFREG | (r->mode & 07777 & ~ctx->umask),
                               .uid = ctx->uid,
                               .gid = parent->mode & S_ISGID ? parent->gid : ctx->gid,
                               .nlink = 1,
                               .atime_ns = now_ns,
                               .mtime_ns = now_ns,
                               .ctime_ns = now_ns};
}

static int parent_query(struct request *r)
{
    int status = store_getattr(r->mount->store, r->nodeid, &r->attr);
    return status == 0 && r->attr.nlink == 0 ? -ENOENT : status; /* it was removed */
}

static void create_later(struct request *r)
{
    struct command_caller caller;
    if (r->status < 0) {
        request_reply(r, r->status);
        return;
    }
    struct store_attr attr = attr_of_new(r, &r->attr);
    if (!caller_init(&caller, r->fuse))
        caller_join(&caller, r->attr.gid);
    r->handle = handle_open(r->mount, r->ino, r->fi.flags, r->caller);
    deferred_creation(r->handle, r->nodeid, r->name, r->fi.flags, request_new_mode(r), &caller,
                      &attr);
    reply_create(r, &attr);
}

static void create_deferred(struct request *r)
{
    request_ask(r, parent_query, create_later);
}

/*
 * Another node has made the file since the kernel looked. The kernel takes it for a new one and
 * checks no permission: only the owner needs no other check than the mode's.
 */
static bool may_open_found(struct request *r, const struct store_attr *attr)
{
    const struct command_caller caller = {.uid = fuse_req_ctx(r->fuse)->uid};
    return caller.uid == attr->uid && permit_access(&caller, attr, wanted_access(r->fi.flags)) == 0;
}

static void created(struct request *r, int status, const struct store_result *result)
{
    bool found = status == 0 && result->attr.ino != r->ino;
    if (found && !may_open_found(r, &result->attr))
        status = -ESTALE; /* the kernel walks the path again, and checks */
    if (status < 0) {
        fail_open(r, status);
        return;
    }
    if (found) {
        handle_close(r->handle);
        r->handle = handle_open(r->mount, result->attr.ino, r->fi.flags, r->caller);
    }
    reply_create(r, &result->attr);
}

/* O_TMPFILE: see mount.c. */
static bool is_nameless(const char *name)
{
    return strcmp(name, "/") == 0;
}

static void nameless_created(struct request *r, int status, const struct store_result *result)
{
    r->handle->inode->nameless = status == 0;
    created(r, status, result);
}

static void create_nameless(struct request *r)
{
    struct command command = {
        .op = COMMAND_NAMELESS, .parent = r->nodeid, .ino = r->ino, .mode = request_new_mode(r)};
    r->handle = handle_open(r->mount, r->ino, r->fi.flags, r->caller);
    request_change(r, &command, nameless_created);
}

static void create_now(struct request *r)
{
    struct command command = {.op = COMMAND_CREATE,
                              .flags = (r->fi.flags & O_EXCL ? COMMAND_EXCLUSIVE : 0) |
                                       (r->fi.flags & O_TRUNC ? COMMAND_TRUNCATE : 0),
                              .parent = r->nodeid,
                              .name = r->name,
                              .name_bytes = (uint8_t)strlen(r->name),
                              .ino = r->ino,
                              .mode = request_new_mode(r)};
    r->handle = handle_open(r->mount, r->ino, r->fi.flags, r->caller);
    request_change(r, &command, created);
}

static void create_special(fuse_req_t req, uint64_t parent, const char *name,
                           struct fuse_file_info *fi)
{
    struct handle *handle;
    struct fuse_entry_param entry;
    int status = special_create(fuse_req_userdata(req), parent, name, fi->flags, &handle, &entry);
    if (status < 0) {
        fuse_reply_err(req, -status);
        return;
    }
    fi->fh = (uint64_t)(uintptr_t)handle;
    fi->direct_io = true;
    if (fuse_reply_create(req, &entry, fi) != 0)
        special_close(handle);
}

void op_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
               struct fuse_file_info *fi)
{
    if (nodeid_is_special(parent) && is_nameless(name)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    if (nodeid_is_special(parent)) {
        create_special(req, parent, name, fi);
        return;
    }
    int refusal = nodeid_refusal(parent, name);
    if (refusal) {
        fuse_reply_err(req, -refusal);
        return;
    }
    struct request *r = request_new(req, parent);
    r->fi = *fi;
    r->mode = mode;
    bool deferred = is_write_only(fi->flags) && !(fi->flags & O_EXCL);
    if (is_nameless(name))
        request_number(r, create_nameless);
    else if (request_set_name(r, name))
        request_number(r, deferred ? create_deferred : create_now);
}

/* ---- Closing ---- */

static void end_locks(struct request *r)
{
    if (!held_locks_flush(r))
        request_reply(r, 0);
}

/* The loop reads one descriptor itself: by way of a thread `echo` takes 7 % longer. */
static int closed_query(struct request *r)
{
    if (!r->may_wait)
        return caller_has_as_stdout(r->caller, r->nodeid) ? 0 : -EAGAIN;
    r->closed = caller_writes_no_more(r->caller, r->nodeid);
    return 0;
}

static void commit_pending(struct request *r)
{
    if (!r->closed || !deferred_hold_close(r, end_locks))
        end_locks(r);
}

/*
 * close(2) commits what is pending, so that an empty file is there on every node when it returns.
 * But a shell that redirects has two descriptors, and closes one before anything is written: it
 * counts once the caller has no other that writes. Nor does a child count that closes what it has
 * inherited, since its parent may be about to write.
 *
 * close(2) also ends fcntl(2)'s locks. Never ENOSYS: the kernel would ask no more.
 */
void op_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(fi);
    handle->flushed = true;
    if (!handle->inode->locks && !handle->deferred) {
        fuse_reply_err(req, 0);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->fi = *fi;
    if (deferred_concerns_close(handle) && handle->opener == r->caller)
        request_ask(r, closed_query, commit_pending);
    else
        end_locks(r);
}

/*
 * Without a FLUSH before it, open(2) has failed after OPEN: a security module allows no truncation,
 * or a question that the kernel asked then was not answered. So nothing is emptied or created.
 */
void op_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    struct handle *handle = handle_of(fi);
    held_locks_release(handle);
    if (handle->special)
        special_close(handle);
    else if (handle->flushed)
        deferred_release(handle);
    else
        deferred_abandon(handle);
    fuse_reply_err(req, 0);
}

static void synced(struct request *r)
{
    request_reply(r, 0);
}

/* Whatever was acknowledged is durable on a majority; only what is pending remains. */
void op_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi)
{
    (void)datasync;
    struct request *r = request_new(req, nodeid);
    r->handle = handle_of(fi);
    if (!deferred_hold_commit(r, synced))
        synced(r);
}

/* Never ENOSYS: it would end polling of the special files too. */
void op_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
             struct fuse_pollhandle *ph)
{
    (void)nodeid;
    struct handle *handle = handle_of(fi);
    if (handle->special) {
        fuse_reply_poll(req, special_poll(handle, ph));
        return;
    }
    if (ph)
        fuse_pollhandle_destroy(ph);
    fuse_reply_poll(req, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}
