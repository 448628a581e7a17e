/* SPDX-License-Identifier: MIT */
/* ops_holes.c - FALLOCATE and LSEEK, which make and find holes. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fuse/caller/caller.h"
#include "fuse/file/propose.h"
#include "fuse/nodeid.h"
#include "fuse/ops/data_request.h"
#include "fuse/ops/ops.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/writeback/failed_pages.h"

struct range_request {
    struct request request;
    int mode; /* fallocate(2)'s, or lseek(2)'s `whence` */
    struct extent_io *io;
};

static struct request *new_range_request(fuse_req_t req, uint64_t nodeid, struct handle *handle,
                                         off_t offset, int mode)
{
    struct range_request *op = request_new_with(struct range_request, req, nodeid);
    op->request.handle = handle;
    op->request.offset = (uint64_t)offset;
    op->mode = mode;
    return &op->request;
}

/* ---- FALLOCATE ---- */

enum fallocate_step {
    FALLOCATE_DEFERRED,
    FALLOCATE_OVERLAP,
    FALLOCATE_COMMAND,
    FALLOCATE_PAGES,
    FALLOCATE_REPLY,
};

static const char *const fallocate_steps[] = {
    [FALLOCATE_DEFERRED] = "deferred changes",
    [FALLOCATE_OVERLAP] = "overlapping write",
    [FALLOCATE_COMMAND] = "command",
    [FALLOCATE_PAGES] = "stale pages",
    [FALLOCATE_REPLY] = "reply",
};

static struct extent extent_zeroed(const struct request *r)
{
    int mode = request_state(r, struct range_request)->mode;
    return mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE) ? data_request_extent(r)
                                                                : (struct extent){0};
}

static void send_fallocate(struct request *r)
{
    struct command command = {.op = COMMAND_FALLOCATE,
                              .flags = caller_suid_flag(r->fuse, handle_ino(r->handle)),
                              .ino = handle_ino(r->handle),
                              .mode = (uint32_t)request_state(r, struct range_request)->mode,
                              .offset = r->offset,
                              .size = r->bytes};
    if (!r->replays)
        rewrite_note_plain_change(r->mount, command.ino, r->handle);
    request_state(r, struct range_request)->io = coherence_begin(r, extent_zeroed(r));
    propose_as_caller(r, &command, SUBMIT_TREE_OR_ORPHAN);
}

static void await_stale_pages(struct request *r, int status)
{
    struct extent_io *io = coherence_end(request_state(r, struct range_request)->io,
                                         status == 0 ? extent_zeroed(r) : (struct extent){0});
    if (status == 0)
        handle_note_change(r->mount, handle_ino(r->handle), data_request_process(r), false);
    r->status = status;
    coherence_await(io, r);
}

static int run_fallocate(struct request *r, int step)
{
    switch ((enum fallocate_step)step) {
    case FALLOCATE_DEFERRED: /* it may pass a refused truncation, but not its own handle's */
        return flow_wait_if(deferred_hold(r, DEFERRED_CHANGE, handle_ino(r->handle)) ||
                            deferred_hold_commit(r));
    case FALLOCATE_OVERLAP:
        return flow_wait_if(coherence_hold(r, extent_zeroed(r)));
    case FALLOCATE_COMMAND:
        send_fallocate(r);
        return FLOW_WAITS;
    case FALLOCATE_PAGES:
        await_stale_pages(r, r->flow.status);
        return FLOW_WAITS;
    case FALLOCATE_REPLY:
        break;
    }
    return flow_reply(r, r->status);
}

static void loop_fallocate(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_fallocate);
}

static const struct flow fallocate_flow = {"fallocate", fallocate_steps, loop_fallocate};

void op_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t bytes,
                  struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    if (handle_is_special(handle)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct request *r = new_range_request(req, nodeid, handle, offset, mode);
    r->bytes = (size_t)bytes;
    flow_start(r, &fallocate_flow, FALLOCATE_DEFERRED);
}

/* ---- LSEEK ---- */

enum seek_step { SEEK_DEFERRED, SEEK_QUERY, SEEK_REPLY };

static const char *const seek_steps[] = {
    [SEEK_DEFERRED] = "deferred changes",
    [SEEK_QUERY] = "query",
    [SEEK_REPLY] = "reply",
};

static int seek_query(const struct request *r, struct query_result *result)
{
    bool hole = request_state(r, struct range_request)->mode == SEEK_HOLE;
    return store_seek(r->store, r->ino, r->offset, hole, &result->number);
}

static bool may_hide_data(const struct request *r)
{
    return failed_pages_concerns(r) || handle_may_map_writably(r->handle->inode, r->nodeid);
}

/* Retained bytes and dirty pages may lie in a hole, so their file is reported to have none. */
static int seek_without_holes_query(const struct request *r, struct query_result *result)
{
    bool hole = request_state(r, struct range_request)->mode == SEEK_HOLE;
    int status = store_getattr(r->store, r->ino, &result->attr);
    result->number = hole ? result->attr.size_bytes : r->offset;
    return status == 0 && r->offset >= result->attr.size_bytes ? -ENXIO : status;
}

static int run_seek(struct request *r, int step)
{
    switch ((enum seek_step)step) {
    case SEEK_DEFERRED:
        r->ino = handle_ino(r->handle);
        return flow_wait_if(!nodeid_is_local(r->nodeid) &&
                            deferred_hold(r, DEFERRED_CONTENT, r->ino));
    case SEEK_QUERY:
        request_ask(r, may_hide_data(r) ? seek_without_holes_query : seek_query, flow_resume);
        return FLOW_WAITS;
    case SEEK_REPLY:
        break;
    }
    request_reply_offset(r);
    return FLOW_ENDED;
}

static void loop_seek(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_seek);
}

static const struct flow seek_flow = {"lseek", seek_steps, loop_seek};

/* The kernel asks for SEEK_DATA and SEEK_HOLE alone. */
void op_lseek(fuse_req_t req, fuse_ino_t nodeid, off_t offset, int whence,
              struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    if (handle_is_special(handle)) {
        fuse_reply_err(req, EINVAL);
        return;
    }
    flow_start(new_range_request(req, nodeid, handle, offset, whence), &seek_flow, SEEK_DEFERRED);
}
