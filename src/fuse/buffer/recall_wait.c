/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/recall_wait.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/report.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/delegation.h"
#include "fuse/caller/process.h"
#include "fuse/opcodes.h"
#include "store/buffering/buffering.h"
#include "store/tables/tree.h"

/* ---- Causes ---- */

struct cause {
    uint32_t volume;
    uint64_t number;
    uint32_t opcode;
    pid_t process; /* 0: unknown */
    char name[PROCESS_NAME_BYTES];
};

static void note_cause(struct buffer *b, const struct request *r, const struct buffer_wait *wait)
{
    const struct cause *causes = (const struct cause *)b->causes.data;
    for (size_t i = 0; i < b->causes.bytes / sizeof(*causes); i++)
        if (causes[i].number == wait->number)
            return;
    struct cause cause = {.volume = wait->volume,
                          .number = wait->number,
                          .opcode = r ? r->opcode : 0,
                          .process = r && r->caller ? process_id(r->caller) : 0};
    if (cause.process)
        process_name(cause.process, cause.name);
    array_append(&b->causes, &cause, sizeof(cause));
}

static void report_cause(const struct cause *cause)
{
    char name[PROCESS_NAME_BYTES * ESCAPE_BYTES];
    *escape_encode(name, cause->name, strlen(cause->name)) = '\0';
    report_warn("the delegation of the volume with id=%" PRIu32 " in .raft/volumes was revoked. "
                "This node had recalled it for the request %s of process %d (%s). The writer's log "
                "will say whether it has lost changes",
                cause->volume, opcode_name(cause->opcode), (int)cause->process,
                name[0] ? name : "unknown");
}

void recall_report_revoked(struct buffer *b)
{
    struct cause *causes = (struct cause *)(void *)b->causes.data;
    size_t kept = 0;
    for (size_t i = 0; i < b->causes.bytes / sizeof(*causes); i++) {
        const struct store_buffering known = store_get_buffering(b->mount->store, causes[i].volume);
        if (known.running.number == causes[i].number)
            causes[kept++] = causes[i];
        else if (known.ended == causes[i].number)
            report_cause(&causes[i]);
    }
    b->causes.bytes = kept * sizeof(*causes);
}

/* ---- One delegation ---- */

static void on_recalled(struct backend_change *change, int status,
                        const struct store_result *result)
{
    struct delegation *d = map_entry(change, struct delegation, recall);
    d->is_recalling = false;
    if (status < 0 || result->status < 0)
        d->recall_failed_us = clock_mono_us();
    buffer_wake(d->buffer);
    mount_ran(d->buffer->mount);
}

static void send_recall(struct delegation *d, uint64_t number)
{
    struct mount *m = d->buffer->mount;
    const struct command command = {.op = COMMAND_DELEGATE,
                                    .mode = COMMAND_DELEGATE_RECALL,
                                    .uid = d->volume,
                                    .ticket = number};
    m->running++;
    d->is_recalling = true;
    d->recall = (struct backend_change){.command = command_encode(&command), .done = on_recalled};
    m->backend->change(m->backend->ctx, &d->recall);
}

int recall_await(struct buffer *b, const struct request *r, struct buffer_wait *wait)
{
    const struct store_delegation running =
        store_get_buffering(b->mount->store, wait->volume).running;
    if (!wait->number) {
        wait->number = running.number;
        wait->began_us = clock_mono_us();
    }
    if (!running.number || running.number != wait->number)
        return 0;
    note_cause(b, r, wait);
    struct delegation *d = delegation_use(b, wait->volume);
    if (d->recall_failed_us >= wait->began_us ||
        clock_mono_us() >= wait->began_us + buffer_timeout_us(b))
        return -ETIMEDOUT;
    if (d->state == DELEGATION_RESTING) /* so that a failure is remembered */
        d->used_us = clock_mono_us();
    if (running.state == STORE_DELEGATION_HELD && !d->is_recalling)
        send_recall(d, running.number);
    return 1;
}

int buffer_await_refuser(struct mount *m, const struct request *r, struct buffer_wait *wait,
                         struct waiter *waiter)
{
    if (!wait->number)
        delegation_note_refusal(delegation_use(m->buffer, wait->volume));
    const int status = recall_await(m->buffer, r, wait);
    if (status > 0)
        waiters_add(&m->buffer->waiters, waiter);
    return status;
}

/* ---- For requests ---- */

static void go_on(struct request *r, int status, request_fn *again)
{
    if (status > 0) {
        request_park(r, &r->mount->buffer->waiters, again);
        return;
    }
    if (status < 0 && request_leave_to_successor(r))
        return;
    r->wait_status = status;
    r->buffering.then(r);
}

static void await_one(struct request *r)
{
    go_on(r, recall_await(r->mount->buffer, r, &r->buffering), await_one);
}

void buffer_recall(struct request *r, uint32_t volume, request_fn *then)
{
    r->buffering = (struct buffer_wait){.volume = volume, .then = then};
    await_one(r);
}

static bool is_members(const struct request *r, const struct store_buffering *known)
{
    const struct backend *backend = r->mount->backend;
    char name[NAME_MAX + 1];
    return backend->writer(backend->ctx, tree_writer(known->running.node), name, sizeof(name)) &&
           strcmp(name, r->name) == 0;
}

static bool is_makers(const struct request *r, const struct store_buffering *known)
{
    return known->running.node == r->result.number && known->running.number != known->own.number;
}

typedef bool delegation_filter(const struct request *r, const struct store_buffering *known);

/* Here the horizon is a log index. `wants` may be NULL. */
static int await_those(struct request *r, delegation_filter *wants)
{
    struct array found = {0};
    int status = 0;
    store_list_delegations(r->mount->store, &found);
    const struct store_buffering *all = (const struct store_buffering *)found.data;
    for (size_t i = 0; status >= 0 && i < found.bytes / sizeof(*all); i++) {
        struct buffer_wait one = {.volume = all[i].running.volume,
                                  .number = all[i].running.number,
                                  .began_us = r->buffering.began_us};
        const bool counts =
            one.number && one.number <= r->buffering.horizon && (!wants || wants(r, &all[i]));
        const int verdict = counts ? recall_await(r->mount->buffer, r, &one) : 0;
        status = verdict ? verdict : status;
    }
    array_free(&found);
    return status;
}

static void await_all(struct request *r)
{
    go_on(r, await_those(r, NULL), await_all);
}

static void await_member(struct request *r)
{
    go_on(r, await_those(r, is_members), await_member);
}

static void begin_now(struct request *r, request_fn *then)
{
    r->buffering = (struct buffer_wait){
        .horizon = store_applied_index(r->mount->store), .began_us = clock_mono_us(), .then = then};
}

void buffer_recall_all(struct request *r, request_fn *then)
{
    begin_now(r, then);
    await_all(r);
}

void buffer_recall_member(struct request *r, request_fn *then)
{
    begin_now(r, then);
    await_member(r);
}

/* ---- File handles ---- */

static void await_maker(struct request *r)
{
    const int status = await_those(r, is_makers);
    r->is_unreached = status < 0;
    go_on(r, status, await_maker);
}

static void find_maker(uv_work_t *work)
{
    struct request *r = work->data;
    r->result.number = store_maker_of(r->mount->store, r->buffering.ino);
}

static void on_maker_found(uv_work_t *work)
{
    struct request *r = work->data;
    r->query.may_wait = false;
    begin_now(r, r->buffering.then);
    await_maker(r);
}

void recall_maker(struct request *r)
{
    r->query.may_wait = true;
    r->query.job = (struct query_job){
        .work.data = r, .lane = QUERY_LANE_NAMES, .run = find_maker, .done = on_maker_found};
    query_lanes_submit(&r->mount->requests->query_lanes, &r->query.job);
}
