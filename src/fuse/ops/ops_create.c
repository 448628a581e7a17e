/* SPDX-License-Identifier: MIT */
/*
 * ops_create.c - CREATE: open(2) with O_CREAT of a name that the kernel has not found.
 *
 * With O_WRONLY and without O_EXCL, the creation waits for the first write (file/deferred.h).
 * Otherwise it is replicated at once.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/entry_replies.h"
#include "fuse/file/propose.h"
#include "fuse/nodeid.h"
#include "fuse/ops/new_handle.h"
#include "fuse/ops/ops.h"
#include "fuse/request/fallback.h"
#include "fuse/special/special.h"
#include "store/apply/acl.h"
#include "store/apply/permit.h"

enum create_step {
    CREATE_SESSION,
    CREATE_DEFERRED,
    CREATE_FENCE,
    CREATE_QUERY,
    CREATE_DEFERRAL,
    CREATE_COMMAND,
    CREATE_RESULT,
    CREATE_NAMES,
    CREATE_REPLY,
};

static const char *const create_steps[] = {
    [CREATE_SESSION] = "session",   [CREATE_DEFERRED] = "deferred changes",
    [CREATE_FENCE] = "fence",       [CREATE_QUERY] = "query",
    [CREATE_DEFERRAL] = "deferral", [CREATE_COMMAND] = "command",
    [CREATE_RESULT] = "result",     [CREATE_NAMES] = "cached names",
    [CREATE_REPLY] = "reply",
};

struct create_request {
    struct request request;
    uint32_t mode;
    uint32_t name_checks; /* more than one: it has waited for another creation of its name */
    bool claims;          /* the command that it has proposed */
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

static void open_new(struct request *r)
{
    new_handle_open(r, r->ino, abandon);
    if (rewrite_by_flags(r->fi.flags, true))
        rewrite_begin(r->handle);
}

static int reply_create(struct request *r, const struct store_attr *attr)
{
    struct handle *handle = new_handle_hand_over(r, attr);
    if (!entry_reply_create(r, attr))
        deferred_abandon(handle);
    return FLOW_ENDED;
}

/* ---- Deferred ---- */

/* In an outage a deferred creation could fail only at close(2). */
static bool may_defer(struct request *r)
{
    return new_handle_is_write_only(r) && !(r->fi.flags & O_EXCL) && !is_tmpfile_name(r->name) &&
           create_of(r)->name_checks == 1 && !fallback_is_active(r->mount);
}

static int parent_query(const struct request *r, struct query_result *result)
{
    int status = store_getattr(r->mount->store, r->nodeid, &result->attr);
    if (status == 0 && result->attr.nlink == 0)
        return -ENOENT; /* it was removed */
    if (status == 0 && result->attr.has_xattrs)
        status = store_getxattr(r->mount->store, r->nodeid, ACL_DEFAULT, &result->value);
    return status == -ENODATA ? 0 : status;
}

/* The directory's default ACL, which parent_query() has read, counts instead of the umask. */
static uint32_t mode_of_new(struct request *r)
{
    const struct buf *value = r->result.value;
    uint32_t mode = S_IFREG | (create_of(r)->mode & 07777);
    struct acl acl;
    if (!value || !acl_decode(&acl, value->data, value->bytes) || acl.count == 0)
        return mode & ~fuse_req_ctx(r->fuse)->umask;
    acl_inherit(&acl, &mode);
    return mode;
}

/* What a new file will look like; the group is that of a setgid directory. */
static struct store_attr attr_of_new(struct request *r, const struct store_attr *parent)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(r->fuse);
    int64_t now_ns = (int64_t)clock_real_ns();
    return (struct store_attr){.ino = r->ino,
                               .mode = mode_of_new(r),
                               .uid = ctx->uid,
                               .gid = parent->mode & S_ISGID ? parent->gid : ctx->gid,
                               .nlink = 1,
                               .has_xattrs = parent->has_xattrs, /* perhaps */
                               .atime_ns = now_ns,
                               .mtime_ns = now_ns,
                               .ctime_ns = now_ns};
}

/* r->result is that of parent_query(). */
static int defer_creation(struct request *r)
{
    struct command_caller caller;
    struct store_attr attr = attr_of_new(r, &r->result.attr);
    if (!caller_init(&caller, r->fuse))
        caller_join(&caller, r->result.attr.gid);
    caller_prefer(&caller, r->fuse, r->result.attr.gid);
    open_new(r);
    deferred_creation(r->handle, r->nodeid, r->result.attr.ctime_ns, r->name,
                      request_new_mode(r, create_of(r)->mode), &caller, &attr);
    return reply_create(r, &attr);
}

/* ---- At once ---- */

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
    struct command command = {.op = COMMAND_CREATE,
                              .flags = (r->fi.flags & O_EXCL ? COMMAND_EXCLUSIVE : 0) |
                                       (r->fi.flags & O_TRUNC ? COMMAND_TRUNCATE : 0),
                              .parent = r->nodeid,
                              .name = r->name,
                              .name_bytes = (uint8_t)strlen(r->name),
                              .ino = r->ino,
                              .mode = request_new_mode(r, create_of(r)->mode)};
    open_new(r);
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
    if (found && (!result->attr.ino || !may_open_found(r, &result->attr)))
        return flow_reply(r, -ESTALE); /* the kernel walks the path again, and checks */
    if (status < 0 && !queued)
        return flow_reply(r, status);
    r->result.attr = result->attr;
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
    case CREATE_DEFERRED: /* a creation of this name has failed before, and is repeated first */
        flow_retry_at(r, CREATE_DEFERRED);
        create_of(r)->name_checks++;
        if (deferred_hold_name(r, DEFERRED_CHANGE, r->nodeid, r->name))
            return FLOW_WAITS;
        return may_defer(r) ? CREATE_FENCE : CREATE_COMMAND;

    /* Deferred. */
    case CREATE_FENCE:
        fence_check_request(r);
        return FLOW_WAITS;
    case CREATE_QUERY:
        if (r->status < 0)
            return flow_reply(r, r->status);
        request_ask(r, parent_query, flow_resume);
        return FLOW_WAITS;
    case CREATE_DEFERRAL:
        if (r->status < 0)
            return flow_reply(r, r->status);
        return r->mount->files.directory_txns ? CREATE_COMMAND : defer_creation(r);

    /* At once. */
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
