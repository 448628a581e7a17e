/* SPDX-License-Identifier: MIT */
/*
 * ops_setattr.c - SETATTR: chmod(2), chown(2), utimensat(2) and truncate(2).
 *
 * It is one command, and permissions are checked when that is applied. ftruncate(2) to 0 before a
 * descriptor's first write starts a rewrite (rewrite/rewrite.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <stdckdint.h>

#include "base/thread.h"
#include "fuse/cache/own_descriptor.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/caller/caller.h"
#include "fuse/caller/system_call.h"
#include "fuse/file/failed_write.h"
#include "fuse/file/handle.h"
#include "fuse/file/kept.h"
#include "fuse/file/propose.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/pages/size_push.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/special/special.h"

enum setattr_step {
    SETATTR_FAILED_WRITE,
    SETATTR_MODE,
    SETATTR_DEFERRED,
    SETATTR_EMPTYING,
    SETATTR_EMPTIED,
    SETATTR_TURN,
    SETATTR_COMMAND,
    SETATTR_ORPHAN,
    SETATTR_REPLY,
    SETATTR_LATE_MODE,
};

static const char *const setattr_steps[] = {
    [SETATTR_FAILED_WRITE] = "caller's system call",
    [SETATTR_MODE] = "caller's mode",
    [SETATTR_DEFERRED] = "deferred changes",
    [SETATTR_EMPTYING] = "truncation",
    [SETATTR_EMPTIED] = "result",
    [SETATTR_TURN] = "cluster's turn",
    [SETATTR_COMMAND] = "command",
    [SETATTR_ORPHAN] = "removed file",
    [SETATTR_REPLY] = "reply",
    [SETATTR_LATE_MODE] = "late mode",
};

struct setattr_request {
    struct request request;
    struct stat stat;
    uint32_t to_set; /* FUSE's bits */
    bool claims;
    bool knows_mode; /* from the caller's system call */
    struct truncation_doubt doubt;
};

static struct setattr_request *setattr_of(struct request *r)
{
    return request_state(r, struct setattr_request);
}

/* Clamped to what the store can hold, the years 1677 to 2262, as on a local filesystem. */
static int64_t to_ns(struct timespec t)
{
    int64_t ns;
    if (ckd_mul(&ns, t.tv_sec, 1000000000) || ckd_add(&ns, ns, t.tv_nsec))
        return t.tv_sec < 0 ? INT64_MIN : INT64_MAX;
    return ns;
}

static uint32_t to_set_bits(uint32_t to_set)
{
    static const struct {
        uint32_t fuse;
        uint32_t command;
    } bits[] = {
        {FUSE_SET_ATTR_MODE, COMMAND_SET_MODE},
        {FUSE_SET_ATTR_UID, COMMAND_SET_UID},
        {FUSE_SET_ATTR_GID, COMMAND_SET_GID},
        {FUSE_SET_ATTR_SIZE, COMMAND_SET_SIZE},
        {FUSE_SET_ATTR_ATIME, COMMAND_SET_ATIME},
        {FUSE_SET_ATTR_MTIME, COMMAND_SET_MTIME},
        {FUSE_SET_ATTR_ATIME_NOW, COMMAND_SET_ATIME_NOW},
        {FUSE_SET_ATTR_MTIME_NOW, COMMAND_SET_MTIME_NOW},
    };
    uint32_t set = 0;
    for (size_t i = 0; i < sizeof(bits) / sizeof(bits[0]); i++)
        if (to_set & bits[i].fuse)
            set |= bits[i].command;
    /* FUSE sets the plain bit as well as the one that says "now". */
    if (set & COMMAND_SET_ATIME_NOW)
        set &= ~(uint32_t)COMMAND_SET_ATIME;
    if (set & COMMAND_SET_MTIME_NOW)
        set &= ~(uint32_t)COMMAND_SET_MTIME;
    return set;
}

static struct command setattr_command(const struct setattr_request *op)
{
    const struct request *r = &op->request;
    bool sets_size = op->to_set & FUSE_SET_ATTR_SIZE;
    bool by_path = !r->handle; /* truncate(2), which needs permission, unlike ftruncate(2) */
    return (struct command){.op = COMMAND_SETATTR,
                            .flags = (sets_size ? caller_suid_flag(r->fuse, r->ino) : 0) |
                                     (sets_size && by_path ? COMMAND_CHECK_WRITE : 0),
                            .ino = r->ino,
                            .set = to_set_bits(op->to_set),
                            .mode = op->stat.st_mode & 07777,
                            .uid = op->stat.st_uid,
                            .gid = op->stat.st_gid,
                            .size = (uint64_t)op->stat.st_size,
                            .atime_ns = to_ns(op->stat.st_atim),
                            .mtime_ns = to_ns(op->stat.st_mtim),
                            .if_version = op->doubt.if_version};
}

static void send_setattr(struct request *r, enum submit_target target)
{
    const struct setattr_request *op = setattr_of(r);
    struct command command = setattr_command(op);
    if (target == SUBMIT_TREE && (op->to_set & FUSE_SET_ATTR_SIZE) && !r->replays)
        rewrite_note_plain_change(r->mount, r->ino, r->handle);
    propose_as_caller(r, &command, target);
}

static int reply_setattr(struct request *r, int status, const struct store_result *result)
{
    const struct setattr_request *op = setattr_of(r);
    status = failed_write_settle(&op->doubt, (uint64_t)op->stat.st_size, status, result);
    r->status = status;
    if (status == 0) {
        r->result.attr = result->attr;
        size_refresh_note_setattr(r);
    }
    if (status == 0 && r->nodeid == STORE_ROOT_INO)
        r->mount->requests->root_attr = result->attr;
    if (status == 0 && (op->to_set & FUSE_SET_ATTR_SIZE))
        handle_note_change(r->mount, r->ino, (struct process){.thread = r->caller},
                           op->stat.st_size == 0);
    recheck_note_setattr(r->mount, r->nodeid, status == 0 ? &result->attr : NULL,
                         to_set_bits(op->to_set));
    request_reply_attr(r, 0, 0);
    return FLOW_ENDED;
}

/* ---- A truncation that starts a rewrite ---- */

static bool starts_rewrite(const struct setattr_request *op)
{
    const struct handle *handle = op->request.handle;
    return (op->to_set & FUSE_SET_ATTR_SIZE) && handle && op->stat.st_size == 0 &&
           !rewrite_has_written(&handle->rewrite) && !(handle->flags & O_APPEND);
}

/* A truncation that has failed makes no rewrite, whose first write could empty the file. */
static void end_unless_emptied(struct request *r)
{
    if (r->status < 0)
        rewrite_end(r->handle);
}

static void send_emptying(struct request *r)
{
    struct setattr_request *op = setattr_of(r);
    struct command command = setattr_command(op);
    if (!rewrite_is_under_way(&r->handle->rewrite))
        r->cleanup = end_unless_emptied;
    rewrite_yield_previous(r->handle->inode, r->caller);
    rewrite_begin(r->handle);
    rewrite_empty(r->handle, &command);
    op->claims = command.claim;
    propose_as_caller(r, &command, SUBMIT_TREE_OR_ORPHAN);
}

static int take_emptied(struct request *r, int status, const struct store_result *result)
{
    const struct setattr_request *op = setattr_of(r);
    status = failed_write_settle(&op->doubt, (uint64_t)op->stat.st_size, status, result);
    rewrite_emptied(r->handle, op->claims, status, result);
    if (propose_has_lost_attributes(status, result)) /* it is sent again, as to any removed file */
        return SETATTR_EMPTYING;
    return status == REWRITES_QUEUED ? SETATTR_TURN : reply_setattr(r, status, result);
}

/* ---- The set-group-ID bit ---- */

static void refuse_mode(struct request *r)
{
    request_reply(r, -ESTALE);
}

/*
 * The kernel takes that bit out of a new mode unless the caller is in the group that it has cached.
 * If another node has changed the group, the system call tells whether the bit was wanted, and the
 * store decides. A call that /proc does not show gets ESTALE, once the kernel has the new group.
 * So it does with the bit: the caller's groups may be unknown too, and it then counts as a member
 * of the file's (file/propose.c). The kernel repeats a call by path itself.
 */
static void on_system_call(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    struct setattr_request *op = setattr_of(r);
    if (call.sets_sgid)
        op->stat.st_mode |= S_ISGID;
    op->knows_mode = call.kind != SYSTEM_CALL_UNKNOWN;
    if (op->knows_mode)
        flow_resume(r);
    else
        own_descriptor_renew_group(r, refuse_mode);
}

/* False: there is no new reason to. `attr`: the command's result, which may show a new group. */
static bool ask_for_mode(struct request *r, const struct store_attr *attr)
{
    struct setattr_request *op = setattr_of(r);
    if (to_set_bits(op->to_set) != COMMAND_SET_MODE || op->knows_mode ||
        !recheck_doubts_group(r, attr, op->stat.st_mode & S_ISGID))
        return false;
    if (attr)
        r->result.attr = *attr;
    system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_system_call, r);
    return true;
}

/* ---- The steps ---- */

/* If that has been refused, ftruncate(2) would keep content that its caller believes to be gone. */
static bool needs_own_truncation(const struct setattr_request *op)
{
    return (op->to_set & FUSE_SET_ATTR_SIZE) && op->request.handle && op->stat.st_size > 0;
}

static int run_setattr(struct request *r, int step)
{
    struct setattr_request *op = setattr_of(r);
    switch ((enum setattr_step)step) {
    case SETATTR_FAILED_WRITE:
        if (!r->handle || !(op->to_set & FUSE_SET_ATTR_SIZE))
            return FLOW_NEXT;
        failed_write_check(r, &op->doubt);
        return FLOW_WAITS;
    case SETATTR_MODE:
        return flow_wait_if(ask_for_mode(r, NULL));
    case SETATTR_DEFERRED:
        flow_retry_at(r, SETATTR_MODE);
        r->ino = inode_resolve(r->mount, r->nodeid);
        if (size_push_hold(r) || deferred_hold(r, DEFERRED_CHANGE, r->ino))
            return FLOW_WAITS;
        if (needs_own_truncation(op) && deferred_hold_commit(r))
            return FLOW_WAITS;
        return starts_rewrite(op) ? SETATTR_EMPTYING : SETATTR_COMMAND;

    /* It starts a rewrite. */
    case SETATTR_EMPTYING:
        send_emptying(r);
        return FLOW_WAITS;
    case SETATTR_EMPTIED:
        return take_emptied(r, r->flow.status, r->flow.result);
    case SETATTR_TURN:
        propose_later(r);
        return FLOW_WAITS;

    /* Any other. */
    case SETATTR_COMMAND:
        send_setattr(r, SUBMIT_TREE);
        return FLOW_WAITS;
    case SETATTR_ORPHAN:
        if (propose_has_lost_attributes(r->flow.status, r->flow.result))
            return SETATTR_COMMAND;
        if (r->flow.status != -ESTALE || kept_may_mislead(r))
            return FLOW_NEXT;
        send_setattr(r, SUBMIT_ORPHAN);
        return FLOW_WAITS;
    case SETATTR_REPLY:
        if (r->flow.status == 0 && ask_for_mode(r, &r->flow.result->attr))
            return FLOW_WAITS;
        return reply_setattr(r, r->flow.status, r->flow.result);

    /* Only the result has shown that the group had changed. */
    case SETATTR_LATE_MODE:
        break;
    }
    if (op->stat.st_mode & ~r->result.attr.mode & S_ISGID)
        return SETATTR_DEFERRED;
    return reply_setattr(r, 0, &(struct store_result){.attr = r->result.attr});
}

static void loop_setattr(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_setattr);
}

static const struct flow setattr_flow = {"setattr", setattr_steps, loop_setattr};

/* ---- Requests ---- */

/* Of a special file nothing can be set; its size may be set in vain. */
static void setattr_special(fuse_req_t req, uint64_t nodeid, int to_set)
{
    struct stat stat;
    bool size_only = to_set & FUSE_SET_ATTR_SIZE;
    int status = size_only ? special_truncate(fuse_req_userdata(req), nodeid, &stat) : -EPERM;
    if (status < 0)
        fuse_reply_err(req, -status);
    else
        fuse_reply_attr(req, &stat, 0);
}

void op_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *stat, int to_set,
                struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    if (nodeid_is_special(nodeid)) {
        setattr_special(req, nodeid, to_set);
        return;
    }
    if (nodeid_is_local(nodeid)) {
        fuse_reply_err(req, EROFS);
        return;
    }
    struct setattr_request *op = request_new_with(struct setattr_request, req, nodeid);
    struct request *r = &op->request;
    op->stat = *stat;
    op->to_set = (uint32_t)to_set;
    r->handle = fi ? handle_of(req, fi) : NULL;
    flow_start(r, &setattr_flow, SETATTR_FAILED_WRITE);
}
