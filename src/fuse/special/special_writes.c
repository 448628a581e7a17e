/* SPDX-License-Identifier: MIT */
/*
 * special_writes.c - turns a write to .leader, .raft/snapshot, .raft/scrub or a member, and a
 * member's removal, into an order for the backend. The reply waits for its result. Other writes go
 * to the module of their file.
 */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/request/request.h"
#include "fuse/special/audit.h"
#include "fuse/special/fleet_file.h"
#include "fuse/special/history_files.h"
#include "fuse/special/special_internal.h"
#include "fuse/special/txn/file.h"

/* What was written, without the newline that `echo` adds; false if that is no text for an order. */
static bool copy_text(const struct request *r, char *out, size_t out_bytes)
{
    const char *text = r->data;
    size_t n = r->bytes;
    while (n > 0 && isspace((unsigned char)text[n - 1]))
        n--;
    if (n == 0 || n >= out_bytes || memchr(text, '\0', n))
        return false;
    memcpy(out, text, n);
    out[n] = '\0';
    return true;
}

/* NAME, or NAME HOST:PORT as .leader shows it. The name alone identifies the member. */
static bool read_leader(const char *text, char name[NAME_MAX + 1])
{
    text += strspn(text, " \t");
    size_t bytes = strcspn(text, " \t");
    const char *address = text + bytes + strspn(text + bytes, " \t");
    snprintf(name, NAME_MAX + 1, "%.*s", (int)bytes, text);
    return bytes <= NAME_MAX && (!*address || (strchr(address, ':') && !strpbrk(address, " \t\n")));
}

/* Makes the order that is written; 0 or a negative errno. */
static int read_order(const struct request *r, const struct special_file *file,
                      struct backend_order *order)
{
    char text[SPECIAL_MEMBER_TEXT_BYTES];
    uint64_t nodeid = file->nodeid;
    *order = (struct backend_order){.kind = BACKEND_ORDER_SNAPSHOT};
    if (nodeid == SPECIAL_SNAPSHOT)
        return 0;
    if (nodeid == SPECIAL_SCRUB) {
        order->kind = BACKEND_ORDER_SCRUB;
        return 0;
    }
    if (nodeid == SPECIAL_LEADER) {
        order->kind = BACKEND_ORDER_TRANSFER;
        return copy_text(r, text, sizeof(text)) && read_leader(text, order->name) ? 0 : -EINVAL;
    }
    order->kind = file->new_member[0] ? BACKEND_ORDER_ADD : BACKEND_ORDER_MEMBER;
    if (file->new_member[0])
        memcpy(order->name, file->new_member, sizeof(order->name));
    else if (!special_find_member(r->mount, nodeid, order->name, text))
        return -ESTALE;
    return copy_text(r, order->text, sizeof(order->text)) ? 0 : -EINVAL;
}

/* ---- Orders ---- */

enum order_step {
    ORDER_BARRIER,
    ORDER_RECALL,
    ORDER_RECALLED,
    ORDER_STALE,
    ORDER_MEMBER_RECALL,
    ORDER_SEND,
    ORDER_REPLY,
};

static const char *const order_steps[] = {
    [ORDER_BARRIER] = "barrier",
    [ORDER_RECALL] = "recall",
    [ORDER_RECALLED] = "end of recall",
    [ORDER_STALE] = "stale snapshot",
    [ORDER_MEMBER_RECALL] = "member's recall",
    [ORDER_SEND] = "admin request",
    [ORDER_REPLY] = "reply",
};

struct order_request {
    struct request request;
    struct backend_order order;
    bool must_be_current;      /* a snapshot fails instead of being stale */
    bool accepts_stale;        /* it waits for no quorum and no buffered changes */
    struct special_file *file; /* the write keeps it open */
    struct array answer;
};

static void log_order(fuse_req_t req, const struct backend_order *order, int status)
{
    switch (order->kind) {
    case BACKEND_ORDER_SNAPSHOT:
        audit_log(req, status, "take a snapshot");
        break;
    case BACKEND_ORDER_TRANSFER:
        audit_log(req, status, "make %s the leader", order->name);
        break;
    case BACKEND_ORDER_MEMBER:
        audit_log(req, status, "change the member %s to %s", order->name, order->text);
        break;
    case BACKEND_ORDER_REMOVE:
        audit_log(req, status, "remove the member %s", order->name);
        break;
    case BACKEND_ORDER_ADD:
        audit_log(req, status, "add the member %s as %s", order->name, order->text);
        break;
    case BACKEND_ORDER_SCRUB:
        audit_log(req, status, "start a scrub");
        break;
    case BACKEND_ORDER_CONNECTIONS:
        break;
    }
}

static void on_order(struct backend_order *order, int status)
{
    struct request *r = &map_entry(order, struct order_request, order)->request;
    r->wait = REQUEST_RUNS;
    r->wait_status = status;
    flow_resume(r);
}

static int send_order(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    r->order = &request_state(r, struct order_request)->order;
    r->order->done = on_order;
    request_wait(r, REQUEST_ORDERS);
    backend->order(backend->ctx, r->order);
    return FLOW_WAITS;
}

static int reply_order(struct request *r, int status)
{
    struct order_request *op = request_state(r, struct order_request);
    if (op->answer.bytes) {
        special_set_text(op->file, op->answer.data, op->answer.bytes);
        op->file->has_answer = true;
    }
    array_free(&op->answer);
    log_order(r->fuse, &op->order, status);
    if (status < 0 || op->order.kind == BACKEND_ORDER_REMOVE)
        return flow_reply(r, status);
    request_reply_written(r);
    return FLOW_ENDED;
}

static int run_order(struct request *r, int step)
{
    const struct order_request *op = request_state(r, struct order_request);
    switch ((enum order_step)step) {
    /* A snapshot starts here. A new member has no replica until it has applied an entry. */
    case ORDER_BARRIER:
        flow_retry_at(r, ORDER_STALE);
        if (op->must_be_current || request_lacks_tree(r))
            request_confirm(r, flow_resume);
        else if (op->accepts_stale)
            return ORDER_SEND;
        else
            request_try_confirm(r, flow_resume, flow_retry);
        return FLOW_WAITS;
    case ORDER_RECALL:
        if (op->accepts_stale)
            return ORDER_SEND;
        buffer_recall_all(r, flow_resume);
        return FLOW_WAITS;
    case ORDER_RECALLED:
        if (r->wait_status == 0)
            return ORDER_SEND;
        return op->must_be_current ? flow_reply(r, r->wait_status) : FLOW_NEXT;
    case ORDER_STALE:
        report_warn("no quorum, or still catching up: the requested snapshot may be stale");
        return ORDER_SEND;

    /* A removal starts here: a member that is removed can send no buffered changes. */
    case ORDER_MEMBER_RECALL:
        buffer_recall_member(r, flow_resume);
        return FLOW_WAITS;

    /* All others start here. */
    case ORDER_SEND:
        return send_order(r);
    case ORDER_REPLY:
        break;
    }
    return reply_order(r, r->wait_status);
}

static void loop_order(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_order);
}

static const struct flow order_flow = {"admin request", order_steps, loop_order};

static bool says(const struct request *r, const char *word)
{
    char text[sizeof(SNAPSHOT_WORD_RESTORE)];
    return copy_text(r, text, sizeof(text)) && strcasecmp(text, word) == 0;
}

static void order_snapshot(struct request *r)
{
    struct order_request *op = request_state(r, struct order_request);
    op->order.purpose = says(r, SNAPSHOT_WORD_RESTORE)   ? SNAPSHOT_FOR_RESTORE
                        : says(r, SNAPSHOT_WORD_DRY_RUN) ? SNAPSHOT_FOR_DRY_RUN
                                                         : SNAPSHOT_ORDINARY;
    op->order.answer = &op->answer;
    op->accepts_stale = says(r, "stale") || op->order.purpose != SNAPSHOT_ORDINARY;
    op->must_be_current = says(r, "current");
    request_keep_data(r);
    flow_start(r, &order_flow, ORDER_BARRIER);
}

static void write_order(fuse_req_t req, uint64_t nodeid, const char *data, size_t bytes,
                        const struct fuse_file_info *fi)
{
    struct order_request *op = request_new_with(struct order_request, req, nodeid);
    struct request *r = &op->request;
    struct special_file *file = handle_of(req, fi)->special.file;
    r->data = data;
    r->bytes = bytes;
    int status = read_order(r, file, &op->order);
    file->refusal[0] = '\0';
    file->has_answer = false;
    op->file = file;
    op->order.why = file->refusal; /* the write keeps the file open */
    if (status < 0)
        request_reply(r, status);
    else if (op->order.kind == BACKEND_ORDER_SNAPSHOT && !r->mount->backend->is_client)
        order_snapshot(r);
    else
        flow_start(r, &order_flow, ORDER_SEND);
}

void special_unlink(fuse_req_t req, uint64_t dir, const char *name)
{
    debug_assert_thread("loop");
    struct order_request *op = request_new_with(struct order_request, req, dir);
    struct request *r = &op->request;
    if (!request_set_name(r, name))
        return;
    op->order.kind = BACKEND_ORDER_REMOVE;
    memcpy(op->order.name, r->name, sizeof(r->name));
    if (dir == SPECIAL_MEMBERS_DIR)
        flow_start(r, &order_flow, ORDER_MEMBER_RECALL);
    else
        request_reply(r, nodeid_refusal(dir, name));
}

/* ---- A lookup of an unknown member ---- */

enum member_step {
    MEMBER_BARRIER,
    MEMBER_REPLY,
};

static const char *const member_steps[] = {
    [MEMBER_BARRIER] = "barrier",
    [MEMBER_REPLY] = "reply",
};

static int run_member(struct request *r, int step)
{
    struct fuse_entry_param entry;
    switch ((enum member_step)step) {
    case MEMBER_BARRIER:
        request_try_confirm(r, flow_resume, flow_resume);
        return FLOW_WAITS;
    case MEMBER_REPLY:
        break;
    }
    const int status = special_lookup(r->mount, r->nodeid, r->name, &entry);
    if (status != 0)
        return flow_reply(r, status);
    request_reply_entry(r, &entry);
    return FLOW_ENDED;
}

static void loop_member(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_member);
}

static const struct flow member_flow = {"lookup of a member", member_steps, loop_member};

/*
 * One command must not wait twice: raftfsctl has tried a barrier before its lookup, and the kernel
 * repeats the lookup of a name that it knew.
 */
static bool has_just_timed_out(const struct mount *m)
{
    enum { SAME_COMMAND_US = 250000 };
    const uint64_t at_us = m->requests->unconfirmed_us;
    return at_us && clock_mono_us() < at_us + stretched(SAME_COMMAND_US);
}

void special_fail_lookup(fuse_req_t req, uint64_t dir, const char *name, int status)
{
    const struct mount *m = fuse_req_userdata(req);
    if (dir != SPECIAL_MEMBERS_DIR || m->backend->is_client || has_just_timed_out(m)) {
        fuse_reply_err(req, -status);
        return;
    }
    struct request *r = request_new(req, dir);
    if (request_set_name(r, name))
        flow_start(r, &member_flow, MEMBER_BARRIER);
}

/* ---- Where a write goes ---- */

/* The kernel keeps the error with the inode, and reports it to the next writer. */
static void refuse_writeback(fuse_req_t req, uint64_t nodeid)
{
    special_retire_txn_nodeid(fuse_req_userdata(req), nodeid);
    fuse_reply_err(req, EINVAL);
}

void special_write(fuse_req_t req, uint64_t nodeid, const char *data, size_t bytes,
                   const struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    if (fi->writepage)
        refuse_writeback(req, nodeid);
    else if (special_is_txn(nodeid))
        txn_file_write(req, data, bytes, fi);
    else if (nodeid == SPECIAL_AUDIT)
        audit_write(req, data, bytes);
    else if (special_is_list(nodeid))
        fleet_file_write(req, nodeid, data, bytes, fi);
    else if (history_files_has(nodeid))
        history_files_write(req, nodeid, bytes, fi);
    else
        write_order(req, nodeid, data, bytes, fi);
}

int special_truncate(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    return special_is_writable(nodeid) ? special_getattr(m, nodeid, stat) : -EACCES;
}
