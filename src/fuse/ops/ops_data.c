/* SPDX-License-Identifier: MIT */
/*
 * ops_data.c - content.
 *
 * READ needs no barrier: what may be seen was settled by OPEN. One WRITE is one command, with
 * whatever its handle has pending; it returns when that is applied here, because write(2) is the
 * call whose error a shell reports. A file that has left the tree is written to its private copy.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/file/pins.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/request/request.h"
#include "fuse/special/event_file.h"
#include "fuse/special/special.h"

/* ---- READ ---- */

static int read_query(struct request *r)
{
    return store_read(r->store, r->ino, r->offset, r->bytes, r->out, &r->out_bytes, &r->attr);
}

/* Without a lock owner it is the page cache that reads (mmap, sendfile): it wants no version. */
static bool shows_one_version(const struct request *r)
{
    return r->handle->pinned && r->fi.lock_owner != 0;
}

/* All of a value of which one read(2) holds a part only. */
static int read_whole_query(struct request *r)
{
    return store_read(r->store, r->ino, 0, PINS_VALUE_BYTES, r->out, &r->out_bytes, &r->attr);
}

static void read_whole(struct request *r)
{
    struct pins *pins = &r->mount->pins;
    if (r->status == 0 && r->out_bytes == r->attr.size_bytes)
        pins_look_at(pins, &r->handle->view, &r->attr, r->out);
    else
        pins_drop(pins, &r->handle->view); /* it has outgrown views meanwhile */
    if (r->out_bytes > r->bytes)
        r->out_bytes = r->bytes;
    request_reply_data(r);
}

static void read_page(struct request *r)
{
    revocation_check_read(r);
    request_reply_data(r);
}

static void read_first(struct request *r)
{
    revocation_check_read(r);
    struct view *view = &r->handle->view;
    bool part = r->out_bytes < r->attr.size_bytes;
    bool viewed =
        r->status == 0 && r->attr.size_bytes > 0 && r->attr.size_bytes <= PINS_VALUE_BYTES;
    if (viewed && !pins_look_at(&r->mount->pins, view, &r->attr, part ? NULL : r->out) && part) {
        r->out = memory_realloc(r->out, PINS_VALUE_BYTES);
        request_ask(r, read_whole_query, read_whole);
        return;
    }
    request_reply_data(r);
}

static void read_next(struct request *r)
{
    revocation_check_read(r);
    if (r->status == 0 && !pins_shows(&r->handle->view, &r->attr))
        r->status = -ESTALE;
    request_reply_data(r);
}

static void read_content(struct request *r)
{
    struct pins *pins = &r->mount->pins;
    struct view *view = &r->handle->view;
    r->ino = handle_ino(r->handle);
    r->out = memory_alloc(r->bytes ? r->bytes : 1);
    if (!shows_one_version(r)) {
        handle_set_paged(r->handle); /* before it is read, so that a change takes the pages back */
        request_ask(r, read_query, read_page);
    } else if (r->offset == 0) {
        pins_drop(pins, view);
        request_ask(r, read_query, read_first);
    } else if (pins_read(pins, view, r->offset, r->bytes, r->out, &r->out_bytes)) {
        request_reply_data(r);
    } else {
        request_ask(r, read_query, read_next);
    }
}

static void read_start(struct request *r)
{
    if (!deferred_hold(r, DEFERRED_READ, handle_ino(r->handle), read_start))
        read_content(r);
}

static void read_special(fuse_req_t req, size_t bytes, off_t offset, struct handle *handle)
{
    char *out = memory_alloc(bytes ? bytes : 1);
    size_t got = special_read(handle, (uint64_t)offset, bytes, out);
    fuse_reply_buf(req, out, got);
    memory_free(out);
}

void op_read(fuse_req_t req, fuse_ino_t nodeid, size_t bytes, off_t offset,
             struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(fi);
    if (bytes > COMMAND_DATA_BYTES)
        bytes = COMMAND_DATA_BYTES; /* of what INIT agreed on */
    if (handle->special && !handle->events) {
        read_special(req, bytes, offset, handle);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->fi = *fi;
    r->bytes = bytes;
    r->offset = (uint64_t)offset;
    if (handle->events)
        event_file_read(r);
    else if (nodeid_is_local(nodeid))
        read_content(r);
    else
        read_start(r);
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

static void reply_write(struct request *r, int status, const struct store_result *result)
{
    if (r->carries)
        deferred_written(r->handle, status, result);
    if (status < 0)
        request_reply(r, status);
    else
        request_reply_written(r);
}

static void orphan_written(struct request *r)
{
    if (r->status == 0)
        r->handle->inode->orphan = true;
    reply_write(r, r->status, NULL);
}

static void write_orphan(struct request *r)
{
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
                              .flags = (ctx->uid ? COMMAND_KILL_SUID : 0) |
                                       (r->fi.flags & O_APPEND ? COMMAND_APPEND : 0),
                              .caller = {.uid = ctx->uid, .gid = ctx->gid},
                              .ino = handle_ino(r->handle),
                              .offset = r->offset,
                              .data = r->data,
                              .data_bytes = (uint32_t)r->bytes};
    if (deferred_hold_write(r, &command, write_start))
        return;
    if (r->handle->inode->orphan) {
        r->sent = command_encode(&command);
        write_orphan(r);
    } else {
        request_send(r, &command, written);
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
    r->handle = handle_of(fi);
    r->fi = *fi; /* its flags are the descriptor's of now: fcntl(2) may have set O_APPEND */
    r->data = data;
    r->bytes = bytes;
    r->offset = (uint64_t)offset;
    r->keep_sent = true;
    if (r->handle->special)
        special_write(r);
    else
        write_start(r);
}

/* ---- FALLOCATE, LSEEK ---- */

static void reply_status(struct request *r)
{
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
    if (status == -ESTALE)
        request_ask(r, fallocate_orphan_query, reply_status);
    else
        request_reply(r, status);
}

static void fallocate_start(struct request *r)
{
    struct command command = {.op = COMMAND_FALLOCATE,
                              .flags = fuse_req_ctx(r->fuse)->uid ? COMMAND_KILL_SUID : 0,
                              .ino = handle_ino(r->handle),
                              .mode = r->mode,
                              .offset = r->offset,
                              .size = r->bytes};
    if (!deferred_hold(r, DEFERRED_CHANGE, command.ino, fallocate_start))
        request_change(r, &command, allocated);
}

void op_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t bytes,
                  struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(fi);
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
    if (nodeid_is_local(r->nodeid) || !deferred_hold(r, DEFERRED_READ, r->ino, seek_start))
        request_ask(r, seek_query, request_reply_offset);
}

/* The kernel asks for SEEK_DATA and SEEK_HOLE alone. */
void op_lseek(fuse_req_t req, fuse_ino_t nodeid, off_t offset, int whence,
              struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(fi);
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
