/* SPDX-License-Identifier: MIT */
/*
 * ops_names.c - changes of names: MKNOD, MKDIR, SYMLINK, LINK, UNLINK, RMDIR and RENAME.
 *
 * Each is one command, decided when it is applied: whether a name is there, and who may do what.
 * The kernel has checked both before, but only against what this node knew then.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/cache/rename_race.h"
#include "fuse/caller/caller.h"
#include "fuse/file/entry_replies.h"
#include "fuse/file/propose.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/refused_link.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/special/special.h"
#include "store/apply/permit.h"

struct name_request {
    struct request request;
    enum command_op op; /* that makes an inode, */
    uint32_t mode;      /* and its mode and device */
    uint32_t rdev;
};

/* A request to change `name` in `parent`; NULL if it was refused already. */
static struct request *request_for_name(fuse_req_t req, uint64_t parent, const char *name)
{
    int refusal = nodeid_refusal(parent, name);
    if (refusal) {
        fuse_reply_err(req, -refusal);
        return NULL;
    }
    struct request *r = &request_new_with(struct name_request, req, parent)->request;
    return request_set_name(r, name) ? r : NULL;
}

static struct command command_for_name(const struct request *r, enum command_op op)
{
    return (struct command){
        .op = op, .parent = r->nodeid, .name = r->name, .name_bytes = (uint8_t)strlen(r->name)};
}

/* ---- MKNOD, MKDIR and SYMLINK ---- */

enum make_step { MAKE_SESSION, MAKE_COMMAND, MAKE_NAMES, MAKE_REPLY };

static const char *const make_steps[] = {
    [MAKE_SESSION] = "session",
    [MAKE_COMMAND] = "command",
    [MAKE_NAMES] = "cached names",
    [MAKE_REPLY] = "reply",
};

/* r->data is a symbolic link's target. */
static void send_new(struct request *r)
{
    const struct name_request *op = request_state(r, struct name_request);
    struct command command = command_for_name(r, op->op);
    command.flags = op->op == COMMAND_CREATE ? COMMAND_EXCLUSIVE : 0;
    command.ino = r->ino;
    command.mode = request_new_mode(r, op->mode);
    command.rdev = op->rdev;
    command.data = r->data;
    command.data_bytes = (uint32_t)r->bytes;
    propose_as_caller(r, &command, SUBMIT_TREE);
}

/* The command has made a name, which may be a lock's (cache/cached_volumes.h). */
static int await_names(struct request *r)
{
    if (propose_has_lost_attributes(r->flow.status, r->flow.result))
        return flow_reply(r, -ETIMEDOUT);
    r->result.attr = r->flow.result->attr;
    cached_await_names(r);
    return FLOW_WAITS;
}

static int reply_made(struct request *r)
{
    const struct store_attr attr = r->result.attr;
    entry_reply(r, &attr);
    return FLOW_ENDED;
}

static int run_make(struct request *r, int step)
{
    switch ((enum make_step)step) {
    case MAKE_SESSION:
        return flow_wait_if(request_hold_for_number(r));
    case MAKE_COMMAND:
        send_new(r);
        return FLOW_WAITS;
    case MAKE_NAMES:
        return r->flow.status < 0 ? refused_link_reply_new(r, r->flow.status) : await_names(r);
    case MAKE_REPLY:
        break;
    }
    return reply_made(r);
}

static void loop_make(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_make);
}

static const struct flow make_flow = {"make", make_steps, loop_make};

static void make(struct request *r, enum command_op op, uint32_t mode, uint32_t rdev)
{
    struct name_request *state = request_state(r, struct name_request);
    state->op = op;
    state->mode = mode;
    state->rdev = rdev;
    flow_start(r, &make_flow, MAKE_SESSION);
}

/* A FIFO or a socket is there on all nodes; what goes through it stays on one. */
void op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    struct request *r = request_for_name(req, parent, name);
    if (r)
        make(r, S_ISREG(mode) ? COMMAND_CREATE : COMMAND_MKNOD, mode, (uint32_t)device);
}

void op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct request *r = request_for_name(req, parent, name);
    if (r)
        make(r, COMMAND_MKDIR, mode, 0);
}

void op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->data = target;
    r->bytes = strlen(target);
    request_keep_data(r);
    if (r->bytes > COMMAND_TARGET_BYTES)
        request_reply(r, -ENAMETOOLONG);
    else
        make(r, COMMAND_SYMLINK, 0777, 0);
}

/* ---- LINK ---- */

enum link_step {
    LINK_PERMISSION,
    LINK_DEFERRED_FILE,
    LINK_COMMAND,
    LINK_NAMES,
    LINK_REPLY,
};

static const char *const link_steps[] = {
    [LINK_PERMISSION] = "permission", [LINK_DEFERRED_FILE] = "deferred changes",
    [LINK_COMMAND] = "command",       [LINK_NAMES] = "cached names",
    [LINK_REPLY] = "reply",
};

static int link_query(const struct request *r, struct query_result *result)
{
    int status = store_getattr(r->store, r->ino, &result->attr);
    return status < 0 ? status : caller_recheck_link(r->fuse, r->store, &result->attr);
}

/* r->ino is what the kernel calls the file. */
static uint64_t linked_ino(const struct request *r)
{
    return inode_resolve(r->mount, r->ino);
}

static void send_link(struct request *r)
{
    struct command command = command_for_name(r, COMMAND_LINK);
    command.ino = linked_ino(r);
    propose_as_caller(r, &command, SUBMIT_TREE);
}

/* The kernel repeats its walk once after ESTALE. A removed file is then the one that is meant. */
static int fail_link(struct request *r, int status)
{
    const bool removed = status == -ESTALE && store_is_orphan(r->mount->store, linked_ino(r));
    return refused_link_reply(r, removed && request_take_stale(r) ? -ENOENT : status);
}

static int run_link(struct request *r, int step)
{
    switch ((enum link_step)step) {
    case LINK_PERMISSION:
        if (!recheck_is_due(r, r->ino, PERMIT_READ | PERMIT_WRITE))
            return FLOW_NEXT;
        request_ask(r, link_query, flow_resume);
        return FLOW_WAITS;
    case LINK_DEFERRED_FILE:
        if (r->status < 0 && r->status != -ESTALE) /* a missing file is left to the command */
            return flow_reply(r, r->status);
        flow_retry_at(r, LINK_DEFERRED_FILE);
        return flow_wait_if(deferred_hold(r, DEFERRED_CHANGE, linked_ino(r)));
    case LINK_COMMAND:
        send_link(r);
        return FLOW_WAITS;
    case LINK_NAMES:
        return r->flow.status < 0 ? fail_link(r, r->flow.status) : await_names(r);
    case LINK_REPLY:
        break;
    }
    return reply_made(r);
}

static void loop_link(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_link);
}

static const struct flow link_flow = {"link", link_steps, loop_link};

/* Between two trees there are no links. */
void op_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t parent, const char *name)
{
    if (nodeid_is_special(nodeid) || nodeid_is_local(nodeid) != nodeid_is_local(parent)) {
        fuse_reply_err(req, nodeid_is_special(nodeid) ? EPERM : EXDEV);
        return;
    }
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->ino = nodeid;
    flow_start(r, &link_flow, LINK_PERMISSION);
}

/* ---- UNLINK and RMDIR ---- */

enum remove_step { REMOVE_COMMAND, REMOVE_REPLY };

static const char *const remove_steps[] = {
    [REMOVE_COMMAND] = "command",
    [REMOVE_REPLY] = "reply",
};

static void end_removal(struct request *r)
{
    if (r->status < 0)
        notify_fail_change(r->mount, (struct kernel_name){r->nodeid, r->name}, r->status);
}

static void begin_removal(struct request *r, request_fn *end)
{
    notify_begin_change(r->mount, (struct kernel_name){r->nodeid, r->name});
    r->cleanup = end;
}

static void send_removal(struct request *r)
{
    struct command command =
        command_for_name(r, r->raw->opcode == FUSE_RMDIR ? COMMAND_RMDIR : COMMAND_UNLINK);
    begin_removal(r, end_removal);
    propose_as_caller(r, &command, SUBMIT_TREE);
}

static int run_remove(struct request *r, int step)
{
    switch ((enum remove_step)step) {
    case REMOVE_COMMAND:
        send_removal(r);
        return FLOW_WAITS;
    case REMOVE_REPLY:
        break;
    }
    if (r->flow.status == 0)
        notify_unlinked(r->mount, (struct kernel_name){r->nodeid, r->name});
    return flow_reply(r, r->flow.status);
}

static void loop_remove(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_remove);
}

static const struct flow remove_flow = {"remove", remove_steps, loop_remove};

void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    debug_assert_thread("loop");
    if (nodeid_is_special(parent)) {
        special_unlink(req, parent, name);
        return;
    }
    struct request *r = request_for_name(req, parent, name);
    if (r)
        flow_start(r, &remove_flow, REMOVE_COMMAND);
}

void op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct request *r = request_for_name(req, parent, name);
    if (r)
        flow_start(r, &remove_flow, REMOVE_COMMAND);
}

/* ---- RENAME ---- */

enum rename_step { RENAME_COMMAND, RENAME_REPLY };

static const char *const rename_steps[] = {
    [RENAME_COMMAND] = "command",
    [RENAME_REPLY] = "reply",
};

struct rename_request {
    struct request request;
    uint64_t new_parent;
    char new_name[NAME_MAX + 1];
    unsigned flags;
};

static void end_rename(struct request *r)
{
    const struct rename_request *op = request_state(r, struct rename_request);
    end_removal(r);
    if (r->status < 0)
        notify_fail_change(r->mount, (struct kernel_name){op->new_parent, op->new_name}, r->status);
}

static void send_rename(struct request *r)
{
    const struct rename_request *op = request_state(r, struct rename_request);
    struct command command = command_for_name(r, COMMAND_RENAME);
    command.flags = (op->flags & RENAME_NOREPLACE ? COMMAND_NOREPLACE : 0) |
                    (op->flags & RENAME_EXCHANGE ? COMMAND_EXCHANGE : 0);
    command.new_parent = op->new_parent;
    command.new_name = op->new_name;
    command.new_name_bytes = (uint8_t)strlen(op->new_name);
    begin_removal(r, end_rename);
    if (op->flags & RENAME_EXCHANGE)
        notify_begin_change(r->mount, (struct kernel_name){op->new_parent, op->new_name});
    propose_as_caller(r, &command, SUBMIT_TREE);
}

static int reply_renamed(struct request *r, int status, const struct store_result *result)
{
    const struct rename_request *op = request_state(r, struct rename_request);
    if (status == 0) {
        notify_renamed(r->mount, (struct kernel_name){r->nodeid, r->name},
                       (struct kernel_name){op->new_parent, op->new_name},
                       op->flags & RENAME_EXCHANGE);
        inode_note_named(r->mount, result->attr.ino);
    }
    if (status == -ENOENT)
        rename_race_note_lost(r);
    if (status == -ESTALE && store_is_removed_directory(r->mount->store, op->new_parent))
        status = -ENOENT;
    return refused_link_reply(r, status);
}

static int run_rename(struct request *r, int step)
{
    switch ((enum rename_step)step) {
    case RENAME_COMMAND:
        send_rename(r);
        return FLOW_WAITS;
    case RENAME_REPLY:
        break;
    }
    return reply_renamed(r, r->flow.status, r->flow.result);
}

static void loop_rename(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_rename);
}

static const struct flow rename_flow = {"rename", rename_steps, loop_rename};

static int rename_refusal(uint64_t parent, const char *name, uint64_t new_parent,
                          const char *new_name, unsigned flags)
{
    int refusal = nodeid_refusal(parent, name), other = nodeid_refusal(new_parent, new_name);
    if (refusal == -EPERM || other == -EPERM)
        return -EPERM;
    if (nodeid_is_local(parent) != nodeid_is_local(new_parent))
        return -EXDEV;
    if (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE))
        return -EINVAL;
    if (refusal || other)
        return refusal ? refusal : other;
    return strlen(new_name) > NAME_MAX ? -ENAMETOOLONG : 0;
}

void op_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
               const char *new_name, unsigned flags)
{
    debug_assert_thread("loop");
    int refusal = rename_refusal(parent, name, new_parent, new_name, flags);
    if (refusal) {
        fuse_reply_err(req, -refusal);
        return;
    }
    struct rename_request *op = request_new_with(struct rename_request, req, parent);
    struct request *r = &op->request;
    if (!request_set_name(r, name))
        return;
    op->new_parent = new_parent;
    memcpy(op->new_name, new_name, strlen(new_name) + 1);
    op->flags = flags;
    rename_race_end(r);
    flow_start(r, &rename_flow, RENAME_COMMAND);
}
