/* SPDX-License-Identifier: MIT */
#include "fuse/special/event_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/caller/credentials.h"
#include "fuse/file/handle.h"
#include "fuse/mount_state.h"
#include "fuse/request/fair_share.h"
#include "fuse/request/request.h"
#include "fuse/special/layer.h"
#include "fuse/special/special_internal.h"
#include "store/apply/permit.h"

enum {
    RING_BYTES = 4 * 1024 * 1024,
    TAKEN_BYTES = 64 * 1024, /* by one READ; more than any event has */
    COMPACTED_BYTES = 40,
    RESTORE_US = 500 * 1000, /* for the index of names; the node is silent meanwhile */
};

/* A READ's. */
struct events_request {
    struct request request;
    size_t taken_bytes; /* of events, in the request's `kept` */
    bool knows_caller;
    struct command_caller caller;
};

/* ---- Opening, and starting the store's events ---- */

enum open_step {
    OPEN_START,
    OPEN_REPLY,
};

static const char *const open_steps[] = {
    [OPEN_START] = "start of events",
    [OPEN_REPLY] = "reply",
};

static struct event_reader *new_reader(struct mount *m, uint64_t nodeid)
{
    const struct event_ring *ring = &m->special->events.ring;
    struct event_reader *reader = memory_zalloc(sizeof(*reader));
    uint64_t from = special_events_from(nodeid);
    reader->skips = special_is_updates(nodeid) ? EVENT_NOT_IN_UPDATES : EVENT_NOT_IN_EVENTS;
    if (from == SPECIAL_EVENTS_NOW) {
        reader->place = ring->next;
    } else if (from >= ring->from) {
        reader->from = from;
        reader->place = event_ring_find(ring, from);
    }
    return reader; /* at place 0 if what it wants is gone */
}

static void reply_opened(struct request *r)
{
    struct handle *handle = r->handle;
    handle->special.reader = new_reader(r->mount, r->nodeid);
    r->fi.fh = handle->id.key;
    r->fi.direct_io = true;
    r->fi.nonseekable = true;
    r->fi.noflush = true;
    if (!request_reply_open(r))
        special_close(handle);
}

static int start_query(const struct request *r, struct query_result *result)
{
    return store_start_events(r->mount->store, &result->number);
}

static int start_events(struct request *r)
{
    request_ask(r, start_query, flow_resume);
    return FLOW_WAITS;
}

/*
 * False: the query has more names to read. An OPEN or a READ may have to wait for many, so a signal
 * ends that. Otherwise r->status says whether events have started.
 */
[[nodiscard]] static bool end_start(struct request *r)
{
    struct events *events = &r->mount->special->events;
    if (r->status == 0 && r->result.number == 0) {
        if (!events->ended && !fuse_req_interrupted(r->fuse))
            return false;
        r->status = -EINTR;
    }
    if (r->status == 0)
        event_ring_miss(&events->ring, r->result.number);
    return true;
}

static int run_open(struct request *r, int step)
{
    switch ((enum open_step)step) {
    case OPEN_START:
        return start_events(r);
    case OPEN_REPLY:
        break;
    }
    if (!end_start(r))
        return OPEN_START;
    if (r->status < 0) {
        special_close(r->handle);
        return flow_reply(r, r->status);
    }
    reply_opened(r);
    return FLOW_ENDED;
}

static void loop_open(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_open);
}

static const struct flow open_flow = {"open of events", open_steps, loop_open};

void event_file_open(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct request *r = request_new(req, nodeid);
    r->opcode = 0; /* not to be counted */
    r->fi = *fi;
    int status = special_open(req, nodeid, fi->flags, &r->handle);
    if (status < 0) {
        request_reply(r, status);
        return;
    }
    r->mount->special->events.readers++;
    flow_start(r, &open_flow, OPEN_START);
}

void event_file_release(struct handle *handle)
{
    struct events *events = &handle->mount->special->events;
    count_down(events->readers);
    events->left = events->ring.next;
    if (handle->special.reader)
        memory_free(handle->special.reader->rest);
    memory_free(handle->special.reader);
}

/* ---- What a READ takes out of the ring ---- */

static void take(struct request *r, const struct event *event)
{
    struct events_request *op = request_state(r, struct events_request);
    memcpy((char *)r->kept + op->taken_bytes, event, event_bytes(event));
    op->taken_bytes += event_bytes(event);
}

static void take_compacted(struct request *r, uint64_t from)
{
    char line[COMPACTED_BYTES];
    int bytes = snprintf(line, sizeof(line), "compacted %ju\n", (uintmax_t)from);
    struct event *event = event_new(from, 0, (uint32_t)bytes);
    memcpy(event_line(event), line, (size_t)bytes);
    take(r, event);
    memory_free(event);
}

static bool is_for(const struct event_reader *reader, const struct event *event)
{
    return event->index >= reader->from && event->hidden != reader->skips;
}

static void take_events(struct request *r)
{
    const struct event_ring *ring = &r->mount->special->events.ring;
    struct event_reader *reader = r->handle->special.reader;
    const struct event *event;
    struct events_request *op = request_state(r, struct events_request);
    if (!r->kept)
        r->kept = memory_alloc(TAKEN_BYTES);
    op->taken_bytes = 0;
    if (reader->place < ring->first) {
        reader->place = ring->first;
        take_compacted(r, ring->from);
    }
    /* No more than the READ needs, since the handle would have to keep the rest. */
    size_t line_bytes = 0;
    while (line_bytes <= r->bytes && (event = event_ring_at(ring, reader->place)) &&
           op->taken_bytes + event_bytes(event) <= TAKEN_BYTES) {
        if (is_for(reader, event)) {
            take(r, event);
            line_bytes += event->line_bytes;
        }
        reader->place++;
    }
    r->out = memory_alloc(op->taken_bytes + 1); /* a line and its time are shorter than its event */
}

/* ---- Filtering by the caller's permissions ---- */

/* 0, -EACCES, or another errno if that is unknown. The kernel has checked none of this. */
static int check_dirs(struct store *store, const struct command_caller *caller,
                      const struct event *event)
{
    int status = 0;
    struct store_attr attr;
    if (permit_reads_all(caller))
        return 0;
    for (uint32_t i = 0; i < event->dir_count && status == 0; i++) {
        status = store_getattr(store, event->dirs[i], &attr);
        if (status == 0)
            status = store_access(store, caller, &attr, PERMIT_READ | PERMIT_EXECUTE);
    }
    return status == -ESTALE ? -EACCES : status;
}

/* Copies the visible lines to r->out. */
static int keep_lines(const struct request *r, const struct command_caller *caller,
                      struct query_result *result)
{
    size_t taken_bytes = request_state(r, struct events_request)->taken_bytes;
    for (size_t at = 0; at < taken_bytes;) {
        struct event *event = (struct event *)((char *)r->kept + at);
        int status = check_dirs(r->mount->store, caller, event);
        if (status == 0)
            status = check_dirs(r->mount->store, special_opener(r->handle), event);
        if (status < 0 && status != -EACCES)
            return status;
        if (status == 0 && special_is_timed(r->nodeid))
            result->bytes +=
                (size_t)sprintf(r->out + result->bytes, "%jd ", (intmax_t)event->time_ns);
        if (status == 0) {
            memcpy(r->out + result->bytes, event_line(event), event->line_bytes);
            result->bytes += event->line_bytes;
        }
        at += event_bytes(event);
    }
    return 0;
}

static int show_query(const struct request *r, struct query_result *result)
{
    const struct command_caller *caller = &request_state(r, struct events_request)->caller;
    bool filters = !permit_reads_all(caller) || !permit_reads_all(special_opener(r->handle));
    return filters && !r->query.may_wait ? -EAGAIN : keep_lines(r, caller, result);
}

static void forget_caller(struct request *r)
{
    caller_close(&request_state(r, struct events_request)->caller);
}

static void on_rights(void *ctx, int status, const struct command_caller *caller, uint32_t umask)
{
    (void)umask;
    struct events_request *op = ctx;
    if (status < 0) {
        request_reply(&op->request, status);
        return;
    }
    op->caller = *caller;
    op->knows_caller = true;
    op->request.cleanup = forget_caller;
    flow_retry(&op->request);
}

/* ---- READ ---- */

enum read_step {
    READ_ADMISSION,
    READ_LINES,
    READ_RIGHTS,
    READ_QUERY,
    READ_REPLY,
    READ_EVENT,
    READ_START,
    READ_STARTED,
};

static const char *const read_steps[] = {
    [READ_ADMISSION] = "admission",
    [READ_LINES] = "lines",
    [READ_RIGHTS] = "caller's rights",
    [READ_QUERY] = "query",
    [READ_REPLY] = "reply",
    [READ_EVENT] = "event",
    [READ_START] = "start of events",
    [READ_STARTED] = "end of the start",
};

static void keep_rest(struct event_reader *reader, const char *text, size_t bytes)
{
    size_t left = reader->rest_bytes - reader->rest_start; /* another READ's of the same time */
    char *rest = memory_alloc(left + bytes);
    if (left)
        memcpy(rest, reader->rest + reader->rest_start, left);
    memcpy(rest + left, text, bytes);
    memory_free(reader->rest);
    reader->rest = rest;
    reader->rest_bytes = left + bytes;
    reader->rest_start = 0;
}

static int reply_rest(struct request *r)
{
    struct event_reader *reader = r->handle->special.reader;
    size_t left = reader->rest_bytes - reader->rest_start;
    r->result.bytes = left < r->bytes ? left : r->bytes;
    r->out = memory_alloc(r->result.bytes);
    memcpy(r->out, reader->rest + reader->rest_start, r->result.bytes);
    reader->rest_start += r->result.bytes;
    request_reply_data(r);
    return FLOW_ENDED;
}

static int reply_shown(struct request *r)
{
    if (r->status < 0) {
        r->handle->special.reader->place = 0; /* what was taken is missing: the next READ says so */
        return flow_reply(r, r->status);
    }
    if (r->result.bytes == 0)
        return READ_LINES; /* there may be more */
    if (r->result.bytes > r->bytes) {
        keep_rest(r->handle->special.reader, r->out + r->bytes, r->result.bytes - r->bytes);
        r->result.bytes = r->bytes;
    }
    request_reply_data(r);
    return FLOW_ENDED;
}

static void interrupt(struct request *r)
{
    request_reply(r, -EINTR);
}

static int await_event(struct request *r)
{
    struct events *events = &r->mount->special->events;
    if (events->ended) {
        request_reply_data(r); /* nothing: the end of the file */
        return FLOW_ENDED;
    }
    if (!store_events_from(r->mount->store))
        return READ_START;
    if (r->fi.flags & O_NONBLOCK)
        return flow_reply(r, -EAGAIN);
    list_push_back(&events->waiting, &r->waiter.link);
    r->on_signal = interrupt;
    request_wait(r, REQUEST_WAITS);
    return FLOW_WAITS;
}

/* Skips what is not for this reader, so that poll(2) does not promise a line. */
static bool has_more(const struct mount *m, struct event_reader *reader)
{
    const struct event_ring *ring = &m->special->events.ring;
    while (reader->place >= ring->first && reader->place < ring->next &&
           !is_for(reader, event_ring_at(ring, reader->place)))
        reader->place++;
    return reader->rest_start < reader->rest_bytes || reader->place < ring->next;
}

static int look_for_lines(struct request *r)
{
    const struct events *events = &r->mount->special->events;
    struct event_reader *reader = r->handle->special.reader;
    r->status = 0;
    memory_free(r->out);
    r->out = NULL;
    r->result.bytes = 0;
    if (reader->rest_start < reader->rest_bytes)
        return reply_rest(r);
    /* A restored reader cannot be told from where the ring has all until events are started. */
    if (events->ring.from == 0 && !events->ended)
        return READ_START;
    return has_more(r->mount, reader) ? FLOW_NEXT : READ_EVENT;
}

static int run_read(struct request *r, int step)
{
    struct events_request *op = request_state(r, struct events_request);
    switch ((enum read_step)step) {
    case READ_ADMISSION:
        fair_share_admit(r, r->fi.flags & O_NONBLOCK ? ALLOWANCE_TRANSFERS : ALLOWANCE_WAITS,
                         flow_resume);
        return FLOW_WAITS;
    case READ_LINES:
        flow_retry_at(r, READ_LINES);
        return look_for_lines(r);
    case READ_RIGHTS:
        if (op->knows_caller)
            return FLOW_NEXT;
        caller_ask_reader(r->fuse, special_opener(r->handle), on_rights, op);
        return FLOW_WAITS;
    case READ_QUERY:
        take_events(r);
        request_ask(r, show_query, flow_resume);
        return FLOW_WAITS;
    case READ_REPLY:
        return reply_shown(r);

    /* The ring has nothing for it. */
    case READ_EVENT:
        return await_event(r);
    case READ_START:
        return start_events(r);
    case READ_STARTED:
        break;
    }
    if (!end_start(r))
        return READ_START;
    return r->status < 0 ? flow_reply(r, r->status) : READ_LINES;
}

static void loop_read(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_read);
}

static const struct flow read_flow = {"read of events", read_steps, loop_read};

void event_file_read(fuse_req_t req, uint64_t nodeid, size_t bytes, const struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct request *r = &request_new_with(struct events_request, req, nodeid)->request;
    r->opcode = 0; /* waiting for an event is not latency */
    r->handle = handle_of(req, fi);
    r->fi = *fi;
    r->bytes = bytes;
    flow_start(r, &read_flow, READ_ADMISSION);
}

bool event_file_is_ready(const struct mount *m, struct event_reader *reader)
{
    return has_more(m, reader) || !store_events_from(m->store);
}

/* ---- Events ---- */

static void read_on(struct mount *m)
{
    struct list waiting;
    list_init(&waiting);
    list_splice(&waiting, &m->special->events.waiting);
    for (struct list_link *link; (link = list_pop_front(&waiting));) {
        struct request *r = list_entry(link, struct request, waiter.link);
        r->wait = REQUEST_RUNS;
        flow_retry(r);
    }
}

static void on_wake(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct special_layer, events.wake)->mount;
    read_on(m);
    special_wake_event_pollers(m);
}

static void wake_soon(struct mount *m)
{
    if (!timer_runs(&m->special->events.wake))
        timer_start(m->timers, &m->special->events.wake, TIMER_10_MS);
}

/* The store's tree may have been replaced while the last events of the old one are on their way. */
void event_file_add(struct mount *m, struct event *event)
{
    debug_assert_thread("loop");
    event_ring_miss(&m->special->events.ring, store_events_from(m->store));
    event_ring_add(&m->special->events.ring, event);
    wake_soon(m);
    if (m->special->events.readers == 0 && m->special->events.left < m->special->events.ring.first)
        store_end_events(m->store);
}

void event_file_note_gap(struct mount *m)
{
    debug_assert_thread("loop");
    wake_soon(m);
}

void event_file_note_rewind(struct mount *m)
{
    debug_assert_thread("loop");
    event_ring_miss(&m->special->events.ring, UINT64_MAX);
    m->special->events.ring.from = 0;
    wake_soon(m);
}

void event_file_leave(struct mount *m)
{
    debug_assert_thread("loop");
    m->special->events.ended = true;
    read_on(m);
}

void event_file_init(struct events *events)
{
    event_ring_init(&events->ring, RING_BYTES);
    list_init(&events->waiting);
    events->wake.expired = on_wake;
}

/* ---- A restart in place ---- */

void event_file_save_ring(struct mount *m, struct handover *h)
{
    struct event_ring *ring = &m->special->events.ring;
    const uint64_t from = store_events_from(m->store);
    if (from == 0)
        return;
    event_ring_miss(ring, from);
    const struct handover_event_ring record = {.from = ring->from,
                                               .through = store_applied_index(m->store),
                                               .first = ring->first,
                                               .left = m->special->events.left};
    handover_add(h, HANDOVER_EVENT_RING, record);
    for (uint64_t place = ring->first; place < ring->next; place++) {
        struct event *event = event_ring_at(ring, place);
        const struct handover_event head = {event->index, event->hidden, event->dir_count,
                                            event->time_ns};
        handover_add(h, HANDOVER_EVENT, head);
        handover_add_data(h, event->dirs, event->dir_count * sizeof(uint64_t) + event->line_bytes);
    }
}

/* If the tree is too large for that, a READ goes on, and finds whether it has missed a change. */
static void restart_events(struct store *store)
{
    const uint64_t until_us = clock_mono_us() + stretched(RESTORE_US);
    uint64_t from = 0;
    while (store_start_events(store, &from) == 0 && from == 0 && clock_mono_us() < until_us)
        continue;
}

static bool restore_ring(struct mount *m, const struct handover *h)
{
    struct event_ring *ring = &m->special->events.ring;
    struct handover_event_ring record;
    struct handover_event head;
    if (!handover_get(h, HANDOVER_EVENT_RING, record) ||
        !store_continue_events(m->store, record.from, record.through))
        return false;
    ring->from = record.from;
    ring->first = ring->next = record.first;
    m->special->events.left = record.left;
    handover_for_each (cursor, h, HANDOVER_EVENT, head) {
        const size_t line_bytes = cursor.data_bytes - head.dir_count * sizeof(uint64_t);
        struct event *event = event_new(head.index, (uint32_t)head.dir_count, (uint32_t)line_bytes);
        event->hidden = (uint16_t)head.hidden;
        event->time_ns = head.time_ns;
        memcpy(event->dirs, cursor.data, cursor.data_bytes);
        event_ring_add(ring, event);
    }
    restart_events(m->store);
    return true;
}

void event_file_save(const struct handle *handle, struct handover *h)
{
    const struct event_reader *reader = handle->special.reader;
    const struct handover_event_reader record = {
        .handle = handle->id.key, .from = reader->from, .place = reader->place};
    handover_add(h, HANDOVER_EVENT_READER, record);
    if (reader->rest)
        handover_add_data(h, reader->rest + reader->rest_start,
                          reader->rest_bytes - reader->rest_start);
}

void event_file_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_event_reader record;
    const bool has_ring = restore_ring(m, h);
    handover_for_each (cursor, h, HANDOVER_EVENT_READER, record) {
        struct handle *handle = handle_find(m, record.handle);
        handle->special.reader = new_reader(m, handle->nodeid);
        handle->special.reader->from = record.from;
        handle->special.reader->place = has_ring ? record.place : 0;
        if (cursor.data_bytes)
            keep_rest(handle->special.reader, cursor.data, cursor.data_bytes);
        m->special->events.readers++;
    }
}
