/* SPDX-License-Identifier: MIT */
/*
 * ops_read.c - READ, COPY_FILE_RANGE, which begins as one, and POLL.
 *
 * READ needs no barrier: what may be seen was settled by OPEN. A direct one at offset 0 waits for a
 * whole value (rewrite/waiting_readers.h), and makes that the handle's view (file/pins.h).
 */
#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <string.h>

#include "base/memory.h"
#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/file/pins.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/lock/optimistic_locks.h"
#include "fuse/nodeid.h"
#include "fuse/ops/data_request.h"
#include "fuse/ops/ops.h"
#include "fuse/pages/mappings.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/pages/unseen_stores.h"
#include "fuse/request/fair_share.h"
#include "fuse/special/event_file.h"
#include "fuse/special/special.h"
#include "fuse/special/special_pages.h"
#include "fuse/special/txn/file.h"
#include "fuse/writeback/layer.h"

enum read_step {
    READ_ADMISSION,
    READ_SIZE,
    READ_STORES,
    READ_VIEW,
    READ_BARRIER,
    READ_DEFERRED,
    READ_OVERLAP,
    READ_QUERY,
    READ_ANSWER,
    READ_REWRITE,
    READ_VALUE,
    READ_REPLY,
};

static const char *const read_steps[] = {
    [READ_ADMISSION] = "admission",
    [READ_SIZE] = "cached size",
    [READ_STORES] = "dirty pages",
    [READ_VIEW] = "view",
    [READ_BARRIER] = "barrier",
    [READ_DEFERRED] = "deferred changes",
    [READ_OVERLAP] = "overlapping write",
    [READ_QUERY] = "query",
    [READ_ANSWER] = "answer",
    [READ_REWRITE] = "rewrite",
    [READ_VALUE] = "value",
    [READ_REPLY] = "reply",
};

static struct read_state *state_of(struct request *r)
{
    return &request_state(r, struct data_request)->read;
}

static bool is_direct(const struct request *r)
{
    return !coherence_is_page_io(r);
}

static bool begins_value(const struct request *r)
{
    return is_direct(r) && r->offset == 0;
}

/* ---- Before the query ---- */

/* True: r->out has the content, from the handle's view. */
static bool read_view(struct request *r)
{
    struct view *view = &r->handle->view;
    const bool direct = is_direct(r);
    request_alloc_content(r);
    if (direct &&
        pins_read(&r->mount->files->pins, view, r->offset, r->bytes, r->out, &r->result.bytes))
        return true;
    state_of(r)->view_version = direct ? view->version : 0;
    /* A view without a pin compares versions, and so may revocation_check_read(). */
    r->buffering.may_use_queue =
        direct && !view->active && !cache_checks_next_read(&r->handle->cache);
    return false;
}

static bool hold_behind_deferred(struct request *r)
{
    r->ino = handle_ino(r->handle);
    return !nodeid_is_local(r->nodeid) &&
           deferred_hold(r, is_direct(r) ? DEFERRED_CONTENT : DEFERRED_LOOK, r->ino);
}

static void note_page_read(struct request *r)
{
    struct handle *handle = r->handle;
    if (handle->cache_number == handle->inode->cache_number)
        coherence_note_read(r);
    mappings_note_page_read(handle->inode);
    inode_note_paged(handle->inode); /* first, so that a change invalidates the pages */
    deferred_note_paged(handle->inode);
    handle->inode->last_paged_handle = r->mount->counters.handle;
}

static void leave_readers(struct request *r)
{
    waiting_readers_leave(r, &state_of(r)->reader);
}

/* No gate holds it any more. */
static void begin_read(struct request *r)
{
    state_of(r)->needs_whole = false;
    if (!is_direct(r)) {
        note_page_read(r);
    } else if (begins_value(r)) {
        unseen_stores_begin(r);
        r->cleanup = leave_readers;
        waiting_readers_enter(r, &state_of(r)->reader);
    }
}

/* ---- The query and its answer ---- */

static size_t wanted_bytes(const struct request *r)
{
    return request_state(r, struct data_request)->read.needs_whole ? PINS_VALUE_BYTES : r->bytes;
}

static int read_query(const struct request *r, struct query_result *result)
{
    const int status = store_read(r->store, r->ino, r->offset, wanted_bytes(r), r->out,
                                  &result->bytes, &result->attr);
    return status == -ESTALE && r->buffering.uses_queue ? 0 : status; /* the queue creates it */
}

/* Adds what the store lacks: buffered changes, and retained bytes. False: ask again. */
static bool complete_answer(struct request *r)
{
    const bool uses_queue = r->buffering.uses_queue && r->status == 0;
    return (!uses_queue || buffer_complete_read(r, wanted_bytes(r))) &&
           failed_pages_read(r, state_of(r)->removals);
}

/* It does not begin a value, so it must continue the view. */
static void check_later_part(struct request *r)
{
    const uint64_t view_version = state_of(r)->view_version;
    revocation_check_read(r);
    if (r->status == 0 && view_version && view_version != r->result.attr.version)
        r->status = -ESTALE;
    if (r->status == 0 && view_version)
        pins_confirm_read(&r->mount->files->pins, &r->handle->view, view_version, r->offset);
}

static int await_value(struct request *r)
{
    if (r->buffering.uses_queue) /* which shows no part of another descriptor's value */
        return READ_VALUE;
    switch (waiting_readers_hold_value(r, &state_of(r)->reader)) {
    case READER_WAITS:
        return FLOW_WAITS;
    case READER_ASK_AGAIN:
        return READ_DEFERRED;
    case READER_BARRIER:
        return READ_BARRIER;
    case READER_DONE:
        break;
    }
    return READ_VALUE;
}

/* False: the view needs all of the value, its true version or a later one, so that is read. */
static bool take_view(struct request *r, const void *data, size_t bytes)
{
    uint64_t size = r->result.attr.size_bytes;
    if (handle_writes(r->handle) || size == 0 || size > PINS_VALUE_BYTES)
        return true;
    if (failed_pages_concerns(r)) /* those bytes belong to no version */
        return true;
    if (pages_take_missed_store(&r->handle->pages)) /* at most once for each page */
        return false;
    struct store_attr attr = r->result.attr;
    if (r->buffering.uses_queue)
        attr.version = PINS_PRIVATE_VERSION | r->handle->id.key;
    if (pins_look_at(&r->mount->files->pins, &r->handle->view, data_request_process(r), &attr,
                     r->bytes, bytes == size ? data : NULL) ||
        (bytes == size && !r->buffering.uses_queue))
        return true;
    pins_drop(&r->mount->files->pins, &r->handle->view);
    if (bytes == size) /* there is no room for a copy */
        r->buffering.may_use_queue = false;
    static_assert((int)PINS_VALUE_BYTES == (int)COMMAND_DATA_BYTES,
                  "a large r->out keeps its size");
    r->out = memory_realloc(r->out, PINS_VALUE_BYTES);
    state_of(r)->needs_whole = true;
    return false;
}

/* Likewise. Otherwise r->out has the part that was asked for. */
static bool take_value(struct request *r)
{
    const struct buf *value = r->result.value;
    const void *data = value ? (const void *)value->data : r->out;
    const size_t bytes = value ? value->bytes : r->result.bytes;
    revocation_check_read(r);
    if (r->status == 0 && !take_view(r, data, bytes))
        return false;
    r->result.bytes = bytes < r->bytes ? bytes : r->bytes;
    if (value)
        memcpy(r->out, data, r->result.bytes);
    return true;
}

/* A read from the view has no attributes. A view is of the locked version, or it is dropped. */
static void check_locked_version(struct request *r)
{
    if (r->status < 0 || !r->result.attr.ino || !optimistic_locks_refuse_read(r, is_direct(r)))
        return;
    if (is_direct(r))
        pins_drop(&r->mount->files->pins, &r->handle->view);
    r->status = -ESTALE;
}

/* ---- A copy ---- */

/* The request is a WRITE from here on. */
static void write_copy(struct request *r)
{
    const struct read_state *op = state_of(r);
    leave_readers(r);
    r->handle = op->target;
    r->nodeid = op->target->nodeid;
    r->offset = op->target_offset;
    r->data = r->kept = r->out;
    r->bytes = r->result.bytes;
    r->out = NULL;
    data_request_write_copy(r);
}

/*
 * The kernel limits a copy to the size that it last saw. If the file has changed since it was
 * opened, a short first copy may be all that the program will get. EINVAL makes cp, cat and the
 * libraries of Go and Rust use read(2) instead.
 */
static void copy_what_was_read(struct request *r)
{
    struct handle *source = r->handle;
    const bool has_changed = source->view.version != source->opened_version &&
                             r->result.attr.ctime_ns != source->opened_ctime_ns;
    bool cut_short = r->offset == 0 && source->view.active && source->view.size_bytes > r->bytes &&
                     has_changed && !source->ops.copied;
    source->ops.copied = true;
    if (r->status < 0 || cut_short)
        request_reply(r, r->status < 0 ? r->status : -EINVAL);
    else
        write_copy(r);
}

/* ---- The steps ---- */

/* A READ for the page cache and a copy start at READ_VIEW. */
static int run_read(struct request *r, int step)
{
    switch ((enum read_step)step) {
    case READ_ADMISSION:
        fair_share_admit(r, ALLOWANCE_TRANSFERS, flow_resume);
        return FLOW_WAITS;
    case READ_SIZE:
        flow_retry_at(r, READ_SIZE);
        return flow_wait_if(size_refresh_hold_read(r));
    case READ_STORES:
        coherence_write_back(r, data_request_extent(r));
        return FLOW_WAITS;
    case READ_VIEW:
        return read_view(r) ? READ_REPLY : READ_DEFERRED;
    case READ_BARRIER: /* only after a long wait for a rewrite */
        request_look(r, flow_resume);
        return FLOW_WAITS;
    case READ_DEFERRED:
        flow_retry_at(r, READ_DEFERRED);
        return flow_wait_if(hold_behind_deferred(r));
    case READ_OVERLAP:
        if (!is_direct(r) && coherence_hold(r, data_request_extent(r)))
            return FLOW_WAITS;
        begin_read(r);
        return FLOW_NEXT;
    case READ_QUERY:
        state_of(r)->removals = r->mount->writeback->failed_pages.removals;
        request_ask(r, read_query, flow_resume);
        return FLOW_WAITS;
    case READ_ANSWER:
        if (!complete_answer(r))
            return READ_QUERY;
        if (begins_value(r))
            return FLOW_NEXT;
        check_later_part(r);
        return READ_REPLY;
    case READ_REWRITE:
        flow_retry_at(r, READ_REWRITE);
        return await_value(r);
    case READ_VALUE:
        return take_value(r) ? FLOW_NEXT : READ_QUERY;
    case READ_REPLY:
        break;
    }
    check_locked_version(r);
    if (r->status == 0 && !is_direct(r))
        unseen_stores_end_doubt(r);
    if (state_of(r)->target)
        copy_what_was_read(r);
    else
        request_reply_data(r);
    return FLOW_ENDED;
}

static void loop_read(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_read);
}

static const struct flow read_flow = {"read", read_steps, loop_read};

/* ---- Requests ---- */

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
    debug_assert_thread("loop");
    struct handle *handle = handle_of(req, fi);
    if (bytes > COMMAND_DATA_BYTES)
        bytes = COMMAND_DATA_BYTES; /* of what INIT agreed on */
    bool direct = fi->lock_owner != 0;
    if (direct && special_txn_of(&handle->special)) {
        txn_file_read(special_txn_of(&handle->special), req, (uint64_t)offset, bytes);
        return;
    }
    if (direct && special_has_events(&handle->special)) {
        event_file_read(req, nodeid, bytes, fi);
        return;
    }
    if (direct && handle_is_special(handle)) {
        read_special(req, bytes, offset, handle);
        return;
    }
    if (handle->entry)
        ledger_updates_note_read(handle->mount, &handle->entry->view);
    struct request *r = data_request_new(req, nodeid, fi, offset, bytes);
    r->fi = *fi;
    if (handle_is_special(handle))
        special_pages_read(r);
    else
        flow_start(r, &read_flow, direct ? READ_ADMISSION : READ_VIEW);
}

/*
 * cp and cat copy so within a filesystem: a READ and a WRITE of up to 1 MiB. So a value is copied
 * whole, and a large file with a sixteenth of the commands that the kernel's own copy takes.
 * EOPNOTSUPP makes the kernel copy through its page cache. Before Linux 6.5 that would succeed for
 * a special file, and end at its nominal size; on EINVAL programs use read(2).
 *
 * After a copy by the daemon the kernel discards the target's pages, even dirty ones that were
 * copied to only in part. Its own copy is a write, which keeps the stores to a mapping.
 */
void op_copy_file_range(fuse_req_t req, fuse_ino_t from, off_t from_offset,
                        struct fuse_file_info *from_fi, fuse_ino_t to, off_t to_offset,
                        struct fuse_file_info *to_fi, size_t bytes, int flags)
{
    struct handle *source = handle_of(req, from_fi);
    struct handle *target = handle_of(req, to_fi);
    bool ordinary = !nodeid_is_own(from) && !nodeid_is_own(to) && !flags;
    if (!ordinary || handle_writes(source) || handle_may_map_writably(target->inode, to)) {
        fuse_reply_err(req, handle_is_special(source) ? EINVAL : EOPNOTSUPP);
        return;
    }
    struct request *r = data_request_new(req, from, from_fi, from_offset,
                                         bytes < COMMAND_DATA_BYTES ? bytes : COMMAND_DATA_BYTES);
    state_of(r)->target = target;
    state_of(r)->target_offset = (uint64_t)to_offset;
    flow_start(r, &read_flow, READ_VIEW);
}

/* Never ENOSYS: it would end polling of the special files too. */
void op_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
             struct fuse_pollhandle *ph)
{
    (void)nodeid;
    struct handle *handle = handle_of(req, fi);
    if (handle_is_special(handle)) {
        handle->poller = ((const struct fuse_poll_in *)(handle->mount->intake.request + 1))->kh;
        handle_record(handle);
        fuse_reply_poll(req, special_poll(handle, ph));
        return;
    }
    if (ph)
        fuse_pollhandle_destroy(ph);
    fuse_reply_poll(req, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}
