/* SPDX-License-Identifier: MIT */
/*
 * ops_data.c - content.
 *
 * READ needs no barrier: what may be seen was settled by OPEN. One WRITE is one command, with
 * whatever its handle has pending; it returns when that is applied here, because write(2) is the
 * call whose error a shell reports. A file that has left the tree is written to its private copy.
 * file/handle.h says which of them wait for a rewrite.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/file/pins.h"
#include "fuse/file/readers.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/propose.h"
#include "fuse/request/request.h"
#include "fuse/special/event_file.h"
#include "fuse/special/special.h"
#include "fuse/special/txn_file.h"

enum { FAULT_WAIT_US = 1000 * 1000 }; /* for a caller that has sent a READ to go to sleep */

/* ---- READ ---- */

static int read_query(struct request *r)
{
    return store_read(r->store, r->ino, r->offset, r->bytes, r->out, &r->out_bytes, &r->attr);
}

/* All of a value of which one read(2) holds a part only. */
static int read_whole_query(struct request *r)
{
    return store_read(r->store, r->ino, 0, PINS_VALUE_BYTES, r->out, &r->out_bytes, &r->attr);
}

static struct process process_of(const struct request *r)
{
    return (struct process){.thread = r->caller, .files = r->fi.lock_owner};
}

/* For mmap(2) or sendfile(2). */
static bool is_for_page_cache(const struct request *r)
{
    return r->opcode == FUSE_READ && r->fi.lock_owner == 0;
}

static void reply_read(struct request *r)
{
    revocation_check_read(r);
    if (r->status == 0 && r->view_version && r->view_version != r->attr.version)
        r->status = -ESTALE;
    r->on_read(r);
}

static void read_start(struct request *r);
static void read_first(struct request *r);

static void await_value(struct request *r)
{
    readers_await(r, read_start, read_first);
}

/* False: the view needs all of the value, and that is being read. */
static bool take_view(struct request *r, const void *data, size_t bytes)
{
    uint64_t size = r->attr.size_bytes;
    if (handle_writes(r->handle) || size == 0 || size > PINS_VALUE_BYTES)
        return true;
    if (pins_look_at(&r->mount->pins, &r->handle->view, process_of(r), &r->attr, r->bytes,
                     bytes == size ? data : NULL) ||
        bytes == size)
        return true;
    pins_drop(&r->mount->pins, &r->handle->view);
    _Static_assert((int)PINS_VALUE_BYTES == (int)COMMAND_DATA_BYTES,
                   "a large r->out keeps its size");
    r->out = memory_realloc(r->out, PINS_VALUE_BYTES);
    request_ask(r, read_whole_query, await_value);
    return false;
}

static void read_first(struct request *r)
{
    const void *data = r->value ? (const void *)r->value->data : r->out;
    size_t bytes = r->value ? r->value->bytes : r->out_bytes;
    revocation_check_read(r);
    if (r->status == 0 && !take_view(r, data, bytes))
        return;
    r->out_bytes = bytes < r->bytes ? bytes : r->bytes;
    if (r->value)
        memcpy(r->out, data, r->out_bytes);
    r->on_read(r);
}

static void read_start(struct request *r)
{
    struct handle *handle = r->handle;
    bool direct = !is_for_page_cache(r);
    r->ino = handle_ino(handle);
    if (!nodeid_is_local(r->nodeid) &&
        deferred_hold(r, direct ? DEFERRED_CONTENT : DEFERRED_ATTRIBUTES, r->ino, read_start))
        return;
    if (!direct)
        inode_note_paged(handle->inode); /* first, so that a change invalidates the pages */
    if (!direct || r->offset > 0) {
        request_ask(r, read_query, reply_read);
        return;
    }
    r->cleanup = readers_leave;
    readers_enter(r);
    request_ask(r, read_query, await_value);
}

static void read_content(struct request *r)
{
    struct view *view = &r->handle->view;
    bool direct = !is_for_page_cache(r);
    request_alloc_content(r);
    if (direct && pins_read(&r->mount->pins, view, r->offset, r->bytes, r->out, &r->out_bytes)) {
        r->on_read(r);
        return;
    }
    r->view_version = direct ? view->version : 0;
    read_start(r);
}

static void read_special(fuse_req_t req, size_t bytes, off_t offset, struct handle *handle)
{
    char *out = memory_alloc(bytes ? bytes : 1);
    size_t got = special_read(handle, (uint64_t)offset, bytes, out);
    fuse_reply_buf(req, out, got);
    memory_free(out);
}

/*
 * The page cache shares one text among all readers, and cuts it at the file's size. So sendfile(2)
 * and splice(2) get EINVAL, on which programs use read(2). A mapping would get SIGBUS, so it is
 * served; in whole pages, because a short read would shrink the file.
 */
static void read_special_pages(struct request *r)
{
    enum caller_activity activity = caller_activity(r->caller);
    if (activity == CALLER_RUNS && clock_mono_us() < r->since_us + FAULT_WAIT_US) {
        request_delay(r, read_special_pages);
    } else if (activity == CALLER_FAULTS) {
        r->out = memory_zalloc(r->bytes);
        r->out_bytes = r->bytes;
        special_read(r->handle, r->offset, r->bytes, r->out);
        request_reply_data(r);
    } else {
        request_reply(r, -EINVAL);
    }
}

void op_read(fuse_req_t req, fuse_ino_t nodeid, size_t bytes, off_t offset,
             struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    if (bytes > COMMAND_DATA_BYTES)
        bytes = COMMAND_DATA_BYTES; /* of what INIT agreed on */
    bool direct = fi->lock_owner != 0;
    if (direct && handle->txn) {
        txn_file_read(handle->txn, req, (uint64_t)offset, bytes);
        return;
    }
    if (direct && handle->special && !handle->events) {
        read_special(req, bytes, offset, handle);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->fi = *fi;
    r->bytes = bytes;
    r->offset = (uint64_t)offset;
    r->on_read = request_reply_data;
    if (handle->special && !direct)
        read_special_pages(r);
    else if (handle->events)
        event_file_read(r);
    else
        read_content(r);
}

/* ---- WRITE ---- */

static int truncate_orphan(struct store *store, uint64_t ino)
{
    struct store_attr attr;
    struct command command = {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_SIZE};
    return store_orphan_setattr(store, &command, &attr);
}

/* The file has left the tree: what was to be written, r->sent, goes to its private copy. */
static int write_orphan_query(struct request *r)
{
    struct command write;
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct store *store = r->mount->store;
    if (!command_decode(&write, groups, r->sent->data, r->sent->bytes) || write.op != COMMAND_WRITE)
        return -ESTALE;
    int status = write.flags & COMMAND_TRUNCATE ? truncate_orphan(store, write.ino) : 0;
    if (status < 0)
        return status;
    return store_orphan_write(store, write.ino, write.offset, write.flags & COMMAND_APPEND,
                              write.data, write.data_bytes, &r->attr);
}

static void write_start(struct request *r);

static void reply_write(struct request *r, int status, const struct store_result *result)
{
    struct handle *handle = r->handle;
    bool rewrite = handle->rewriter.is_rewrite || (handle->flags & (O_TRUNC | O_APPEND)) == O_TRUNC;
    if (r->carries)
        deferred_follow(handle, status, result);
    bool again = !r->fi.writepage && rewrite_written(handle, r->claims, status, result);
    if (r->carries)
        deferred_written(handle, status);
    if (status == 0 && !r->fi.writepage)
        handle_note_change(r->mount, handle_ino(handle), process_of(r), rewrite);
    if (status < 0 && r->fi.writepage)
        notify_drop_pages_later(r->mount, r->nodeid); /* they hold what was never written */
    if (status == REWRITES_QUEUED)
        propose_later(r, write_start);
    else if (again)
        write_start(r);
    else if (status < 0)
        request_reply(r, status);
    else
        request_reply_written(r);
}

static void orphan_written(struct request *r)
{
    if (r->status == 0)
        r->handle->inode->orphan = true;
    reply_write(r, r->status, &(struct store_result){.attr = r->attr});
}

static void write_orphan(struct request *r)
{
    if (r->claims)
        rewrite_mark_orphan(r->handle);
    r->asked_again = true; /* what failed half way may have been appended */
    request_ask(r, write_orphan_query, orphan_written);
}

static void written(struct request *r, int status, const struct store_result *result)
{
    if (status == -ESTALE)
        write_orphan(r);
    else
        reply_write(r, status, result);
}

static void write_start(struct request *r)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(r->fuse);
    struct command command = {.op = COMMAND_WRITE,
                              .flags = (uint16_t)r->flags,
                              .caller = {.uid = ctx->uid, .gid = ctx->gid},
                              .ino = handle_ino(r->handle),
                              .offset = r->offset,
                              .data = r->data,
                              .data_bytes = (uint32_t)r->bytes};
    r->carries = false;
    if (r->fi.writepage) {
        rewrite_note_plain_change(r->mount, command.ino, r->handle);
    } else if (!r->looked && rewrite_needs_barrier(r->handle)) {
        r->looked = true;
        r->unreached = write_start; /* which can say that nothing happened */
        request_look(r, write_start);
        return;
    } else if (deferred_hold_write(r, &command, write_start)) {
        return;
    } else {
        rewrite_write(r, &command);
    }
    if (r->handle->inode->orphan) {
        buf_unref(r->sent);
        r->sent = command_encode(&command);
        r->claims = command.claim;
        write_orphan(r);
    } else {
        propose(r, &command, written);
    }
}

void op_write(fuse_req_t req, fuse_ino_t nodeid, const char *data, size_t bytes, off_t offset,
              struct fuse_file_info *fi)
{
    if (bytes > COMMAND_DATA_BYTES) { /* more than INIT agreed on */
        fuse_reply_err(req, EINVAL);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle_of(req, fi);
    r->fi = *fi; /* its flags are the descriptor's of now: fcntl(2) may have set O_APPEND */
    bool kills_suid = fuse_req_ctx(req)->uid && r->mount->write_kills_suid;
    r->flags = (kills_suid ? COMMAND_KILL_SUID : 0) | (fi->flags & O_APPEND ? COMMAND_APPEND : 0);
    r->data = data;
    r->bytes = bytes;
    r->offset = (uint64_t)offset;
    r->keep_sent = !r->handle->special;
    if (r->handle->rewriter.is_rewrite) /* it may have to wait, or be sent again */
        request_keep_data(r);
    if (r->handle->txn)
        txn_file_write(r);
    else if (r->handle->special)
        special_write(r);
    else
        write_start(r);
}

/* ---- COPY_FILE_RANGE ---- */

/* The request is a WRITE from here on. */
static void write_copy(struct request *r)
{
    readers_leave(r);
    r->handle = r->target;
    r->nodeid = r->target->nodeid;
    r->offset = r->target_offset;
    r->data = r->kept = r->out;
    r->bytes = r->out_bytes;
    r->out = NULL;
    r->flags = fuse_req_ctx(r->fuse)->uid ? COMMAND_KILL_SUID : 0;
    r->keep_sent = true;
    if (r->bytes)
        write_start(r);
    else
        request_reply_written(r);
}

/*
 * The kernel limits a copy to the size that it last saw. If the file has changed since it was
 * opened, a short first copy may be all that the program will get. EINVAL makes cp, cat and the
 * libraries of Go and Rust use read(2) instead.
 */
static void copy_what_was_read(struct request *r)
{
    struct handle *source = r->handle;
    bool cut_short = r->offset == 0 && source->view.active && source->view.size_bytes > r->bytes &&
                     source->view.version != source->admission.version && !source->copied;
    source->copied = true;
    if (r->status < 0 || cut_short)
        request_reply(r, r->status < 0 ? r->status : -EINVAL);
    else
        write_copy(r);
}

/*
 * cp and cat copy so within a filesystem: a READ and a WRITE of up to 1 MiB. So a value is copied
 * whole, and a large file with a sixteenth of the commands that the kernel's own copy takes.
 * EOPNOTSUPP makes the kernel copy through its page cache.
 */
void op_copy_file_range(fuse_req_t req, fuse_ino_t from, off_t from_offset,
                        struct fuse_file_info *from_fi, fuse_ino_t to, off_t to_offset,
                        struct fuse_file_info *to_fi, size_t bytes, int flags)
{
    struct handle *source = handle_of(req, from_fi);
    bool ordinary = !nodeid_is_own(from) && !nodeid_is_own(to) && !flags;
    if (!ordinary || handle_writes(source)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct request *r = request_new(req, from);
    r->handle = source;
    r->offset = (uint64_t)from_offset;
    r->bytes = bytes < COMMAND_DATA_BYTES ? bytes : COMMAND_DATA_BYTES;
    r->target = handle_of(req, to_fi);
    r->target_offset = (uint64_t)to_offset;
    r->on_read = copy_what_was_read;
    read_content(r);
}

/* ---- FALLOCATE, LSEEK ---- */

static void reply_fallocate(struct request *r)
{
    if (r->status == 0)
        handle_note_change(r->mount, handle_ino(r->handle), process_of(r), false);
    request_reply(r, r->status);
}

static int fallocate_orphan_query(struct request *r)
{
    struct command command;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (!command_decode(&command, groups, r->sent->data, r->sent->bytes))
        return -ESTALE;
    return store_orphan_fallocate(r->mount->store, &command, &r->attr);
}

static void allocated(struct request *r, int status, const struct store_result *result)
{
    (void)result;
    r->status = status;
    if (status == -ESTALE)
        request_ask(r, fallocate_orphan_query, reply_fallocate);
    else
        reply_fallocate(r);
}

static void fallocate_start(struct request *r)
{
    struct command command = {.op = COMMAND_FALLOCATE,
                              .flags = fuse_req_ctx(r->fuse)->uid ? COMMAND_KILL_SUID : 0,
                              .ino = handle_ino(r->handle),
                              .mode = r->mode,
                              .offset = r->offset,
                              .size = r->bytes};
    if (deferred_hold(r, DEFERRED_CHANGE, command.ino, fallocate_start))
        return;
    if (!r->replays)
        rewrite_note_plain_change(r->mount, command.ino, r->handle);
    propose_as_caller(r, &command, allocated);
}

void op_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t bytes,
                  struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    if (handle->special) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->mode = (uint32_t)mode;
    r->offset = (uint64_t)offset;
    r->bytes = (size_t)bytes;
    r->keep_sent = true;
    fallocate_start(r);
}

static int seek_query(struct request *r)
{
    return store_seek(r->store, r->ino, r->offset, r->flags == SEEK_HOLE, &r->offset);
}

static void seek_start(struct request *r)
{
    r->ino = handle_ino(r->handle);
    if (nodeid_is_local(r->nodeid) || !deferred_hold(r, DEFERRED_CONTENT, r->ino, seek_start))
        request_ask(r, seek_query, request_reply_offset);
}

/* The kernel asks for SEEK_DATA and SEEK_HOLE alone. */
void op_lseek(fuse_req_t req, fuse_ino_t nodeid, off_t offset, int whence,
              struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    if (handle->special) {
        fuse_reply_err(req, EINVAL);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->offset = (uint64_t)offset;
    r->flags = (uint32_t)whence;
    seek_start(r);
}
