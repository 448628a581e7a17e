/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/commit.h"

#include <errno.h>

#include "base/debug_assert.h"
#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/caller/credentials.h"
#include "fuse/file/propose.h"
#include "fuse/file/txn_replacements.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/layer.h"
#include "fuse/special/special_internal.h"
#include "fuse/special/txn/admission.h"
#include "fuse/special/txn/executables.h"
#include "fuse/special/txn/lookups.h"
#include "fuse/special/txn/rewrite_wait.h"
#include "store/apply/work.h"
#include "store/buffering/buffering.h"

/* A longer command would use up the reserve of a full disk. */
enum { NO_GROWTH_BYTES = 64 * 1024 };

/* The status of a query that is heavy, too long for the loop, and not admitted yet. */
enum { NEEDS_ADMISSION = 1 };

enum commit_step {
    COMMIT_RIGHTS,
    COMMIT_VOLUMES,
    COMMIT_LOSSES,
    COMMIT_VERDICT,
    COMMIT_FILES,
    COMMIT_FILES_FOUND,
    COMMIT_DEFERRED,
    COMMIT_ADMISSION,
    COMMIT_ADMITTED,
    COMMIT_COMMAND,
    COMMIT_RESULT,
    COMMIT_NODE_TURN,
    COMMIT_CLUSTER_TURN,
    COMMIT_BARRIER,
    COMMIT_CURRENT,
    COMMIT_QUERY,
    COMMIT_ANSWER,
    COMMIT_QUERY_ADMISSION,
    COMMIT_QUERY_ADMITTED,
    COMMIT_RECALL,
    COMMIT_RECALLED,
    COMMIT_POLL,
};

static const char *const commit_steps[] = {
    [COMMIT_RIGHTS] = "caller's rights",
    [COMMIT_VOLUMES] = "query for volumes",
    [COMMIT_LOSSES] = "verdict on losses",
    [COMMIT_VERDICT] = "verdict",
    [COMMIT_FILES] = "query for files",
    [COMMIT_FILES_FOUND] = "files",
    [COMMIT_DEFERRED] = "deferred changes",
    [COMMIT_ADMISSION] = "admission",
    [COMMIT_ADMITTED] = "end of admission",
    [COMMIT_COMMAND] = "command",
    [COMMIT_RESULT] = "result",
    [COMMIT_NODE_TURN] = "node's turn",
    [COMMIT_CLUSTER_TURN] = "cluster's turn",
    [COMMIT_BARRIER] = "barrier",
    [COMMIT_CURRENT] = "end of barrier",
    [COMMIT_QUERY] = "query",
    [COMMIT_ANSWER] = "answer",
    [COMMIT_QUERY_ADMISSION] = "admission of query",
    [COMMIT_QUERY_ADMITTED] = "end of query's admission",
    [COMMIT_RECALL] = "recall",
    [COMMIT_RECALLED] = "end of recall",
    [COMMIT_POLL] = "rewrite",
};

struct txn_request {
    struct request request;
    struct txn_text *text;
    txn_succeeded_fn *succeeded;
    txn_failed_fn *failed;
    struct command_caller caller; /* of `commit` */
    uint32_t umask;
    uint64_t handle_counter; /* the mount's, if it has a `put` and changes were pending; or 0 */
    struct txn_rewrite_wait turns;
    struct txn_flight flight;
    struct txn_replacements_watch watch;
    struct txn_ticket ticket;
    enum { ATTEMPT_NONE = 0, ATTEMPT_SHORT, ATTEMPT_FULL } attempt; /* the latest command's */
    struct array steps; /* of a query: the text's, and the caller's rewrites */
    uint64_t session;   /* likewise */
    uint64_t must_show; /* likewise: the index after its barrier or wait; 0: it may be stale */
};

static struct txn_request *op_of(struct request *r)
{
    return request_state(r, struct txn_request);
}

static const struct txn_text *text_of(const struct request *r)
{
    return request_state(r, struct txn_request)->text;
}

static bool reads_only(const struct request *r)
{
    return !txn_text_changes(text_of(r));
}

/* ---- The outcome ---- */

static const char *explain_too_much(const struct request *r)
{
    unsigned kinds = text_of(r)->kinds;
    if (!(kinds & STEPS_OF_TREES))
        return r->mount->backend->is_client && !reads_only(r)
                   ? "the results exceed 1 MiB, or the files' attributes 4 MiB"
                   : "the results exceed 1 MiB";
    return reads_only(r) && (kinds & 1u << STEP_LIST)
               ? "the results exceed 32 MiB"
               : "it exceeds a limit: 10000 names, 1 MiB of results, 64 KiB in an attribute, or "
                 "on a client 4 MiB of attributes; do it in parts";
}

const char *txn_commit_explain(const struct request *r, int error)
{
    switch (-error) {
    case ECANCELED:
        return "the condition is false";
    case ELOOP:
        return "symbolic links are not followed";
    case ENXIO:
        return "not a regular file";
    case EBUSY:
        return "that would delete a volume's directory, or rename a volume that has clients: run "
               "raftfsctl volume remove first, or use volume move";
    case ETXTBSY:
        return "it is running on this node; put another file and rename it";
    case E2BIG:
        return explain_too_much(r);
    case EROFS:
        return r->mount->backend->is_client
                   ? "no member takes changes from this client; nothing was changed"
                   : "no quorum; nothing was changed";
    case ETIMEDOUT:
        return reads_only(r) ? "no answer from a quorum"
                             : "no answer from a quorum; the transaction may have been applied";
    case EINTR:
        return reads_only(r) ? "interrupted" : "interrupted; the transaction may have been applied";
    case EIO:
        return "the process has lost a lock or buffered changes, or this node's disk has failed";
    default:
        return strerror(-error);
    }
}

static int refuse(struct request *r, int error, const char *why)
{
    op_of(r)->failed(r, error, 0, why);
    return FLOW_ENDED;
}

static int fail(struct request *r, int error, uint64_t line)
{
    op_of(r)->failed(r, error, line, txn_commit_explain(r, error));
    return FLOW_ENDED;
}

static int succeed(struct request *r, const struct store_result *result)
{
    txn_rewrite_wait_free(&op_of(r)->turns);
    op_of(r)->succeeded(r, result);
    return FLOW_ENDED;
}

/* ---- Rights and losses ---- */

static void on_rights(void *ctx, int status, const struct command_caller *caller, uint32_t umask)
{
    struct txn_request *op = ctx;
    if (status < 0) {
        refuse(&op->request, status,
               status == -EPERM
                   ? "the writer has other credentials than the opener, or has changed them since"
                   : "/proc has not shown the writer's credentials in time; try again");
        return;
    }
    op->caller = *caller;
    op->umask = umask;
    flow_resume(&op->request);
}

/*
 * Not propose_as_caller(): where it cannot read the caller's groups it relies on the kernel's
 * permission check, and the kernel has checked none of these paths.
 */
static int ask_rights(struct request *r)
{
    caller_ask_writer(r->fuse, r->raw, special_opener(r->handle), on_rights, op_of(r));
    return FLOW_WAITS;
}

static int volumes_query(const struct request *r, struct query_result *result)
{
    return txn_lookups_find_volumes(r->store, text_of(r), result);
}

static int check_losses(struct request *r)
{
    if (r->status < 0)
        return fail(r, r->status, 0);
    buffer_check_transaction(r, text_of(r)->kinds & (STEPS_REMOVING | 1u << STEP_RENAME));
    return FLOW_WAITS;
}

static int take_verdict(struct request *r)
{
    buf_drop(&r->result.value);
    if (r->status == 0)
        return FLOW_NEXT;
    return refuse(r, r->status,
                  "buffered changes that the process relied on may be lost; restart it");
}

/* ---- Deferred changes ---- */

static int files_query(const struct request *r, struct query_result *result)
{
    return txn_lookups_find_files(r->store, text_of(r), result);
}

/* A `put` follows the pending truncations of its file, which would destroy the value. */
static int find_files(struct request *r)
{
    if (!txn_text_has(text_of(r), STEP_PUT) || list_is_empty(&r->mount->rewrites->pending))
        return COMMIT_DEFERRED;
    op_of(r)->handle_counter = r->mount->counters.handle;
    request_ask(r, files_query, flow_resume);
    return FLOW_WAITS;
}

/* r->result is that of files_query(). */
static int await_deferred(struct request *r)
{
    if (deferred_hold_files(r, reads_only(r) ? DEFERRED_LOOK : DEFERRED_CHANGE, r->result.value,
                            op_of(r)->handle_counter))
        return FLOW_WAITS;
    buf_drop(&r->result.value);
    return reads_only(r) ? COMMIT_BARRIER : COMMIT_ADMISSION;
}

/* ---- Admission ---- */

static uint64_t weight_of(const struct request *r)
{
    return work_weight_of_steps(text_of(r)->steps.data, text_of(r)->steps.bytes);
}

/* Only the first attempt may be short: a later one may hold turns, which a failure would end. */
static void choose_attempt(struct request *r)
{
    struct txn_request *op = op_of(r);
    bool is_short = op->attempt == ATTEMPT_NONE && !reads_only(r) &&
                    steps_set_short(&op->text->steps, true) && weight_of(r) <= ADMISSION_LIGHT;
    if (!is_short)
        steps_set_short(&op->text->steps, false);
    op->attempt = is_short ? ATTEMPT_SHORT : ATTEMPT_FULL;
}

static int ask_admission(struct request *r, bool is_query)
{
    bool is_large = pacing_is_large(r->mount, text_of(r)->steps.bytes);
    enum txn_kind kind = is_query ? TXN_QUERY : is_large ? TXN_LARGE_CHANGE : TXN_CHANGE;
    txn_admission_ask(&op_of(r)->ticket, r, op_of(r)->caller.uid, weight_of(r), kind);
    return FLOW_WAITS;
}

static int refuse_for_stop(struct request *r)
{
    return refuse(r, r->wait_status, "the node is stopping; nothing was changed");
}

/* ---- Waiting for rewrites ---- */

static int take_turn(struct request *r, uint64_t ino)
{
    txn_rewrite_wait_take(&op_of(r)->turns, r, ino);
    return COMMIT_NODE_TURN;
}

/* It gives its turns up, and goes back to `step` a little later. */
static int poll_from(struct request *r, enum commit_step step)
{
    txn_rewrite_wait_free(&op_of(r)->turns);
    r->handle = handle_find(r->mount, r->fi.fh);
    flow_retry_at(r, step);
    return COMMIT_POLL;
}

/* ---- The command ---- */

/* A client's replica has no claims, so only a member can tell that a rewrite is the caller's. */
static bool only_takes_turn(struct request *r)
{
    return reads_only(r) &&
           !(r->mount->backend->is_client && txn_rewrite_wait_any_held(&op_of(r)->turns));
}

/* The command of a transaction that only reads has no steps: it just takes the turn. */
static void send_command(struct request *r)
{
    struct txn_request *op = op_of(r);
    struct txn_text *text = op->text;
    size_t parsed_bytes = text->steps.bytes, sent_from = only_takes_turn(r) ? parsed_bytes : 0;
    bool creates = text->kinds & (1u << STEP_PUT | 1u << STEP_MKDIR | 1u << STEP_MKDIRS);
    bool grows = (text->kinds & STEPS_GROWING) || parsed_bytes - sent_from > NO_GROWTH_BYTES;
    struct command command = {.op = grows ? COMMAND_TRANSACTION : COMMAND_TRANSACTION_NO_GROWTH,
                              .caller = op->caller,
                              .mode = creates ? op->umask : 0};
    r->handle = handle_find(r->mount, r->fi.fh);
    txn_rewrite_wait_add(&op->turns, &command, &text->steps);
    if (txn_text_has(text, STEP_PUT)) {
        txn_executables_add(r->mount, &op->flight, &text->steps);
        txn_replacements_watch(r->mount, &op->watch);
    }
    command.data = text->steps.data + sent_from;
    command.data_bytes = (uint32_t)(text->steps.bytes - sent_from);
    text->steps.bytes = parsed_bytes;
    struct submit_options options = propose_options(r);
    if (reads_only(r)) { /* neither a lost lock nor lost changes fail a read */
        options.passed_fence = true;
        options.lease = 0;
        options.origin.caller = 0;
    }
    propose_with(r, &command, &options, flow_resume_changed);
}

static int take_result(struct request *r, int status, const struct store_result *result)
{
    struct txn_rewrite_wait *turns = &op_of(r)->turns;
    if (r->flight_charge_us) /* small changes have waited for the loop, too */
        r->flight_charge_us += op_of(r)->text->parse_us;
    op_of(r)->text->parse_us = 0;
    txn_admission_end(&op_of(r)->ticket, status, result);
    txn_rewrite_wait_answered(turns);
    txn_executables_answered(&op_of(r)->flight);
    txn_replacements_end_watch(r->mount, &op_of(r)->watch, status == 0 ? result->offset : 0,
                               r->caller);
    if (status == 0)
        return only_takes_turn(r) ? COMMIT_CURRENT : succeed(r, result);
    if (reads_only(r) && (status == -EROFS || status == -EACCES || status == -EPERM))
        return poll_from(r, COMMIT_CURRENT); /* a node that may not change the tree has no turn */
    if (status == REWRITES_QUEUED)
        return COMMIT_CLUSTER_TURN;
    if (status == TRANSACTION_BLOCKED) /* without a file, it is replayed and that is gone */
        return result->attr.ino ? take_turn(r, result->attr.ino) : COMMIT_ADMISSION;
    if (status == -E2BIG && op_of(r)->attempt == ATTEMPT_SHORT)
        return COMMIT_ADMISSION;
    return fail(r, status, result ? result->offset : 0);
}

/* ---- Reading without a command ---- */

static int read_query(const struct request *r, struct query_result *result)
{
    const struct txn_request *op = request_state(r, struct txn_request);
    const uint64_t last_delegation = store_has_delegations(r->store) ? op->must_show : 0;
    const struct command command = {.session = op->session,
                                    .if_version = last_delegation,
                                    .caller = op->caller,
                                    .data = op->steps.data,
                                    .data_bytes = (uint32_t)op->steps.bytes};
    struct store_result outcome;
    if (store_is_suspect(r->store))
        return -EUCLEAN;
    int status = store_read_transaction(r->store, &command, op->must_show, &outcome);
    if (status == -EAGAIN && !r->query.may_wait && op->ticket.ticket.state == TICKET_NONE &&
        weight_of(r) > ADMISSION_LIGHT)
        return NEEDS_ADMISSION;
    result->attr = outcome.attr;
    result->value = outcome.output;
    result->number = outcome.offset;
    return status;
}

static void read_replica(struct request *r)
{
    struct txn_request *op = op_of(r);
    const struct backend *backend = r->mount->backend;
    op->session = backend->session(backend->ctx);
    op->steps.bytes = 0;
    array_append(&op->steps, op->text->steps.data, op->text->steps.bytes);
    txn_rewrite_wait_add_held(&op_of(r)->turns, &op->steps);
    request_ask(r, read_query, flow_resume);
}

static int take_answer(struct request *r)
{
    txn_admission_end(&op_of(r)->ticket, 0, NULL);
    if (r->status == 0)
        return succeed(
            r, &(struct store_result){.offset = r->result.number, .output = r->result.value});
    if (r->status == NEEDS_ADMISSION)
        return COMMIT_QUERY_ADMISSION;
    if (r->status == TRANSACTION_BLOCKED) {
        /* The rest of that value may be buffered under a later delegation. */
        op_of(r)->must_show = 0;
        return take_turn(r, r->result.attr.ino);
    }
    if (r->status == STORE_DELEGATED)
        return COMMIT_RECALL;
    if (r->status == TRANSACTION_WITHHELD)
        return poll_from(r, COMMIT_BARRIER); /* which ends the wait in an outage */
    return fail(r, r->status, r->result.number);
}

/* ---- The flow ---- */

static int run_commit(struct request *r, int step)
{
    struct txn_request *op = op_of(r);
    switch ((enum commit_step)step) {
    case COMMIT_RIGHTS:
        return ask_rights(r);
    case COMMIT_VOLUMES:
        if (!buffer_has_losses(r->mount) || reads_only(r))
            return COMMIT_FILES;
        request_ask(r, volumes_query, flow_resume);
        return FLOW_WAITS;
    case COMMIT_LOSSES:
        return check_losses(r);
    case COMMIT_VERDICT:
        return take_verdict(r);
    case COMMIT_FILES:
        return find_files(r);
    case COMMIT_FILES_FOUND:
        return r->status < 0 ? fail(r, r->status, 0) : FLOW_NEXT;
    case COMMIT_DEFERRED:
        flow_retry_at(r, COMMIT_DEFERRED);
        return await_deferred(r);

    /* Each attempt of a command. */
    case COMMIT_ADMISSION:
        choose_attempt(r);
        return only_takes_turn(r) ? COMMIT_COMMAND : ask_admission(r, false);
    case COMMIT_ADMITTED:
        return r->wait_status == 0 ? FLOW_NEXT : refuse_for_stop(r);
    case COMMIT_COMMAND:
        send_command(r);
        return FLOW_WAITS;
    case COMMIT_RESULT:
        return take_result(r, r->flow.status, r->flow.result);

    /* A rewrite has blocked it. */
    case COMMIT_NODE_TURN:
        flow_retry_at(r, COMMIT_NODE_TURN);
        return txn_rewrite_wait_hold(&op->turns, r) ? FLOW_WAITS : COMMIT_ADMISSION;
    case COMMIT_CLUSTER_TURN:
        flow_retry_at(r, COMMIT_ADMISSION);
        txn_rewrite_wait_await(&op->turns, r);
        return FLOW_WAITS;

    /* It only reads. */
    case COMMIT_BARRIER:
        if ((op->text->kinds & TXN_TEXT_STALE) && !request_lacks_tree(r))
            return COMMIT_QUERY;
        request_confirm(r, flow_resume);
        return FLOW_WAITS;
    case COMMIT_CURRENT:
        if (op->must_show == 0 && !(op->text->kinds & TXN_TEXT_STALE))
            op->must_show = store_applied_index(r->mount->store);
        return FLOW_NEXT;
    case COMMIT_QUERY:
        read_replica(r);
        return FLOW_WAITS;
    case COMMIT_ANSWER:
        return take_answer(r);

    /* Its query has to be repeated. */
    case COMMIT_QUERY_ADMISSION:
        return ask_admission(r, true);
    case COMMIT_QUERY_ADMITTED:
        return r->wait_status == 0 ? COMMIT_QUERY : refuse_for_stop(r);
    case COMMIT_RECALL:
        buffer_recall(r, (uint32_t)r->result.number, flow_resume);
        return FLOW_WAITS;
    case COMMIT_RECALLED:
        return r->wait_status < 0 ? fail(r, r->wait_status, 0) : COMMIT_QUERY;
    case COMMIT_POLL:
        request_park(r, NULL, flow_retry);
        waiter_poll(&r->waiter, r->mount->timers, TIMER_10_MS);
        break;
    }
    return FLOW_WAITS;
}

static void loop_commit(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_commit);
}

static const struct flow commit_flow = {"transaction", commit_steps, loop_commit};

struct request *txn_commit_new_request(fuse_req_t req, uint64_t nodeid)
{
    return &request_new_with(struct txn_request, req, nodeid)->request;
}

void txn_commit_start(struct request *r, struct txn_text *text, txn_succeeded_fn *succeeded,
                      txn_failed_fn *failed)
{
    debug_assert_thread("loop");
    struct txn_request *op = op_of(r);
    op->text = text;
    op->succeeded = succeeded;
    op->failed = failed;
    if (!reads_only(r) && r->opcode == FUSE_IOCTL)
        refuse(r, -EROFS, "the mount is read-only; nothing was changed");
    else if (!reads_only(r) && (text_of(r)->kinds & TXN_TEXT_STALE))
        refuse(r, -EINVAL, "stale applies only to a transaction that changes nothing");
    else
        flow_start(r, &commit_flow, COMMIT_RIGHTS);
}

void txn_commit_end(struct request *r)
{
    debug_assert_thread("loop");
    struct txn_request *op = op_of(r);
    txn_admission_end(&op->ticket, 0, NULL);
    caller_close(&op->caller);
    array_free(&op->steps);
    txn_rewrite_wait_free(&op->turns);
}
