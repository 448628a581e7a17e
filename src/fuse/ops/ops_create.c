/* SPDX-License-Identifier: MIT */
/*
 * ops_create.c - CREATE: open(2) with O_CREAT of a name that the kernel has not found.
 *
 * It is replicated at once, so the name is taken on all nodes when open(2) returns.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/caller/caller.h"
#include "fuse/file/entry_replies.h"
#include "fuse/file/propose.h"
#include "fuse/lock/held_locks.h"
#include "fuse/nodeid.h"
#include "fuse/ops/lock_call.h"
#include "fuse/ops/new_handle.h"
#include "fuse/ops/ops.h"
#include "fuse/request/fallback.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/special/special.h"
#include "store/apply/permit.h"

enum create_step {
    CREATE_SESSION,
    CREATE_COMMAND,
    CREATE_RESULT,
    CREATE_NAMES,
    CREATE_REPLY,
};

static const char *const create_steps[] = {
    [CREATE_SESSION] = "session",    [CREATE_COMMAND] = "command", [CREATE_RESULT] = "result",
    [CREATE_NAMES] = "cached names", [CREATE_REPLY] = "reply",
};

struct create_request {
    union {
        struct request request;
        struct lock_request lock; /* lock_call_claim() */
    };
    uint32_t mode;
    bool claims;       /* the command that it has proposed */
    bool spares_found; /* in spite of O_TRUNC, since another node may have locked it */
};

static struct create_request *create_of(struct request *r)
{
    return request_state(r, struct create_request);
}

/* O_TMPFILE: see connection.c. */
static bool is_tmpfile_name(const char *name)
{
    return strcmp(name, "/") == 0;
}

static void abandon(struct request *r)
{
    deferred_abandon(r->handle);
}

/* Whether its command is to empty a file that it finds. */
static bool open_new(struct request *r)
{
    new_handle_open(r, r->ino, abandon);
    create_of(r)->spares_found = (r->fi.flags & O_TRUNC) && lock_call_needs_claim(r);
    if (create_of(r)->spares_found)
        return false;
    if (rewrite_by_flags(r->fi.flags, true))
        rewrite_begin(r->handle);
    return r->fi.flags & O_TRUNC;
}

static void send_reply(struct request *r)
{
    struct handle *handle = new_handle_hand_over(r, &r->result.attr);
    if (entry_reply_create(r, &r->result.attr))
        return;
    held_locks_release(handle);
    deferred_abandon(handle);
}

static int reply_create(struct request *r, const struct store_attr *attr)
{
    r->result.attr = *attr;
    lock_call_claim(&create_of(r)->lock, send_reply);
    return FLOW_ENDED;
}

static void send_tmpfile(struct request *r)
{
    struct command command = {.op = COMMAND_TMPFILE,
                              .parent = r->nodeid,
                              .ino = r->ino,
                              .mode = request_new_mode(r, create_of(r)->mode)};
    new_handle_open(r, r->ino, abandon);
    propose_as_caller(r, &command, SUBMIT_TREE);
}

static void send_creation(struct request *r)
{
    const bool truncates = open_new(r);
    struct command command = {.op = COMMAND_CREATE,
                              .flags = (r->fi.flags & O_EXCL ? COMMAND_EXCLUSIVE : 0) |
                                       (truncates ? COMMAND_TRUNCATE : 0),
                              .parent = r->nodeid,
                              .name = r->name,
                              .name_bytes = (uint8_t)strlen(r->name),
                              .ino = r->ino,
                              .mode = request_new_mode(r, create_of(r)->mode)};
    rewrite_empty(r->handle, &command);
    create_of(r)->claims = command.claim;
    propose_as_caller(r, &command, SUBMIT_TREE);
}

/*
 * Another node has made the file since the kernel looked. The kernel takes it for a new one and
 * checks no permission: only the owner needs no other check than the mode's.
 */
static bool may_open_found(struct request *r, const struct store_attr *attr)
{
    const struct command_caller caller = {.uid = fuse_req_ctx(r->fuse)->uid,
                                          .capabilities = COMMAND_LIMITED_ROOT};
    return caller.uid == attr->uid &&
           permit_access(&caller, attr, new_handle_wanted_access(r->handle)) == 0;
}

/* CREATE must not wait: if another node is rewriting what it found, the truncation is deferred. */
static int take_result(struct request *r, int status, const struct store_result *result)
{
    if (is_tmpfile_name(r->name)) {
        r->handle->inode->is_tmpfile = status == 0 || status == -ETIMEDOUT || status == -EINTR;
        r->name[0] = '\0';
    }
    bool queued = status == REWRITES_QUEUED;
    bool found = (status == 0 || queued) && result->attr.ino != r->ino;
    if (found && result->attr.ino)
        rewrite_move(r->handle, result->attr.ino);
    rewrite_emptied(r->handle, create_of(r)->claims, status, result);
    if (propose_has_lost_attributes(status, result)) /* after ESTALE it would be created twice */
        return flow_reply(r, -ETIMEDOUT);
    if (found &&
        (!result->attr.ino || create_of(r)->spares_found || !may_open_found(r, &result->attr)))
        return flow_reply(r, -ESTALE); /* the kernel walks the path again, and checks */
    if (status < 0 && !queued)
        return flow_reply(r, status);
    r->result.attr = result->attr;
    r->handle->ops.has_new_file = !found;
    if (queued)
        new_handle_defer_truncation(r);
    return (r->fi.flags & O_EXCL) && r->name[0] ? CREATE_NAMES : CREATE_REPLY;
}

/* ---- The steps ---- */

static int run_create(struct request *r, int step)
{
    const struct backend *backend = r->mount->backend;
    switch ((enum create_step)step) {
    case CREATE_SESSION:
        if (fallback_is_active(r->mount) && !backend->has_leader(backend->ctx))
            return flow_reply(r, -EROFS);
        return flow_wait_if(request_hold_for_number(r));
    case CREATE_COMMAND:
        if (is_tmpfile_name(r->name))
            send_tmpfile(r);
        else
            send_creation(r);
        return FLOW_WAITS;
    case CREATE_RESULT:
        return take_result(r, r->flow.status, r->flow.result);
    case CREATE_NAMES:
        cached_await_names(r);
        return FLOW_WAITS;
    case CREATE_REPLY:
        break;
    }
    return reply_create(r, &r->result.attr);
}

static void loop_create(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_create);
}

static const struct flow create_flow = {"create", create_steps, loop_create};

/* ---- Requests ---- */

static void create_special(fuse_req_t req, uint64_t parent, const char *name,
                           struct fuse_file_info *fi)
{
    struct handle *handle;
    struct fuse_entry_param entry;
    int status = special_create(req, parent, name, fi->flags, &handle, &entry);
    if (status < 0) {
        fuse_reply_err(req, -status);
        return;
    }
    fi->fh = handle->id.key;
    fi->direct_io = true;
    if (fuse_reply_create(req, &entry, fi) != 0)
        special_close(handle);
}

void op_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
               struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    if (nodeid_is_special(parent) && is_tmpfile_name(name)) {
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
    struct create_request *op = request_new_with(struct create_request, req, parent);
    op->request.fi = *fi;
    op->mode = mode;
    if (request_set_name(&op->request, name))
        flow_start(&op->request, &create_flow, CREATE_SESSION);
}
