/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/suspension.h"

#include "base/clock.h"
#include "base/timeout_cap.h"
#include "formats/deadlines.h"
#include "fuse/cache/own_descriptor.h"
#include "fuse/channel.h"
#include "fuse/continuity/held_requests.h"
#include "fuse/fence/layer.h"
#include "fuse/file/inode.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_request.h"
#include "fuse/pages/coherence.h"
#include "fuse/pages/layer.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/rewrite/rewrite_ending.h"
#include "fuse/special/special.h"
#include "fuse/writeback/failed_pages.h"

enum {
    BLOCKED_US = 2 * 1000,      /* an invalidation or reply that takes so long is waiting */
    GRACE_US = 2 * 1000 * 1000, /* of a stop, for values that are being written */
    RESTART_LIMIT_S = 30,
};

struct waiting_request {
    struct handover_request record;
    struct fuse_in_header *raw; /* owned */
};

/* ---- Holding requests back ---- */

static bool is_held_back(const struct suspension *s, uint64_t unique)
{
    struct handover_request record;
    handover_for_each (cursor, &s->held_back, HANDOVER_REQUEST, record)
        if (((const struct fuse_in_header *)(const void *)cursor.data)->unique == unique)
            return true;
    return false;
}

static bool is_paged(struct mount *m, uint64_t nodeid)
{
    const struct inode *inode = inode_find(m, inode_resolve(m, nodeid));
    return inode && inode->paged;
}

static bool prolongs_queries(struct mount *m, const struct fuse_in_header *in)
{
    return !nodeid_is_special(in->nodeid) &&
           query_lanes_are_busy(&m->requests->query_lanes, clock_mono_us());
}

static bool is_in_grace(const struct mount *m)
{
    return m->intake.is_stopping && clock_mono_us() < m->suspension->began_us + GRACE_US;
}

/* CREATE and SETATTR hold kernel locks, which an invalidation or a running rewrite may need. */
static bool delays_stop(struct mount *m, const struct fuse_in_header *in, const struct inode *inode)
{
    const struct fuse_setattr_in *setattr = (const void *)(in + 1);
    switch (in->opcode) {
    case FUSE_OPEN:
        return ((const struct fuse_open_in *)(in + 1))->flags & O_TRUNC;
    case FUSE_CREATE:
        return !m->suspension->needs_requests;
    case FUSE_SETATTR:
        return !m->suspension->needs_requests && (setattr->valid & FATTR_SIZE) &&
               setattr->size == 0 && inode && !rewrite_is_turn_taken(&inode->rewrite);
    default:
        return false;
    }
}

static bool is_direct_write(const struct fuse_in_header *in)
{
    return in->opcode == FUSE_WRITE && ((const struct fuse_write_in *)(in + 1))->lock_owner;
}

static bool stops_without_leader(const struct mount *m)
{
    return m->intake.is_stopping && !m->backend->has_leader(m->backend->ctx);
}

/* Or 0. In `{ a; b; } > file`, each write comes from another process. */
static uint64_t written_handle(const struct fuse_in_header *in)
{
    if (in->opcode == FUSE_COPY_FILE_RANGE)
        return ((const struct fuse_copy_file_range_in *)(in + 1))->fh_out;
    return in->opcode == FUSE_WRITE ? ((const struct fuse_write_in *)(in + 1))->fh : 0;
}

/* Those that may wait for an invalidation. None holds a kernel lock that an invalidation needs. */
static bool must_hold_back(struct mount *m, const struct fuse_in_header *in)
{
    const struct inode *inode = inode_find(m, inode_resolve(m, in->nodeid));
    if (is_in_grace(m) && rewrite_is_continued_by(m, (pid_t)in->pid, written_handle(in)))
        return false;
    switch (in->opcode) {
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return true;
    case FUSE_FLUSH:
    case FUSE_RELEASE:
        return inode && lock_has_owners(&inode->lock);
    case FUSE_READ: /* only a direct READ or WRITE has a lock owner */
        return ((const struct fuse_read_in *)(in + 1))->lock_owner &&
               (coherence_hides_stores(inode, in->nodeid) || prolongs_queries(m, in));
    case FUSE_WRITE:
        return special_is_txn(in->nodeid) ||
               (is_direct_write(in) && (is_paged(m, in->nodeid) || stops_without_leader(m)));
    case FUSE_FALLOCATE:
        return is_paged(m, in->nodeid);
    case FUSE_COPY_FILE_RANGE:
        return is_paged(m, ((const struct fuse_copy_file_range_in *)(in + 1))->nodeid_out);
    case FUSE_IOCTL:
        return special_is_txn(in->nodeid);
    case FUSE_INTERRUPT:
        return is_held_back(m->suspension, ((const struct fuse_interrupt_in *)(in + 1))->unique);
    default:
        return m->intake.is_stopping && delays_stop(m, in, inode);
    }
}

static void add_held_back(struct mount *m, const struct fuse_in_header *in,
                          struct handover_request record)
{
    handover_add(&m->suspension->held_back, HANDOVER_REQUEST, record);
    handover_add_data(&m->suspension->held_back, in, in->len);
}

static bool hold_back(struct mount *m, const struct fuse_in_header *in,
                      struct handover_request record)
{
    if (!m->intake.holds_back || !must_hold_back(m, in))
        return false;
    add_held_back(m, in, record);
    return true;
}

bool suspension_hold_back(struct mount *m, const struct fuse_in_header *in)
{
    return hold_back(m, in,
                     (struct handover_request){.lock_lease = held_locks_lease(m->locks),
                                               .loss_mark = m->fencing->resend_rules.mark});
}

/*
 * libfuse clears FATTR_FH in the request that it parses, before that is copied. Without its handle
 * an ftruncate(2) would be no rewrite. No handle has the number 0.
 */
static void restore_handle_flag(struct fuse_in_header *in)
{
    struct fuse_setattr_in *setattr = (void *)(in + 1);
    if (in->opcode == FUSE_SETATTR && setattr->fh)
        setattr->valid |= FATTR_FH;
}

/* It keeps the lease of its arrival: its caller may have lost a lock and closed it since. */
static void serve_late(struct mount *m, struct handover_request record,
                       const struct handover_cursor *raw)
{
    restore_handle_flag((void *)raw->data);
    m->intake.earlier = record;
    channel_serve(m, raw->data, raw->data_bytes);
    m->intake.earlier = (struct handover_request){0};
}

/* Serves those that need not be held back any more. */
static void review_held_back(struct mount *m)
{
    struct handover held = m->suspension->held_back;
    struct handover_request record;
    m->suspension->held_back = (struct handover){0};
    handover_for_each (cursor, &held, HANDOVER_REQUEST, record)
        if (!hold_back(m, (const void *)cursor.data, record))
            serve_late(m, record, &cursor);
    handover_free(&held);
}

static void stop_holding_back(struct mount *m)
{
    m->intake.holds_back = false;
    notify_hold_back(m, false);
    review_held_back(m);
}

/* ---- Coming to rest ---- */

/* A signal is about to end a wait whose timer runs, and the kernel tells of it only once. */
static bool can_hand_over(const struct request *r)
{
    return (r->wait == REQUEST_PARKED && !request_is_detached(r)) ||
           (r->wait == REQUEST_WAITS && !timer_runs(&r->interrupt));
}

struct census {
    uint32_t waiting; /* can be handed over */
    uint32_t orders;  /* which may take minutes */
};

static struct census take_census(const struct mount *m)
{
    struct census census = {0};
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog) {
        census.waiting += can_hand_over(r);
        census.orders += r->wait == REQUEST_ORDERS;
    }
    return census;
}

/* Among many requests that poll, one would always be running. */
static void postpone_polls(struct mount *m)
{
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (r->wait == REQUEST_PARKED && timer_runs(&r->waiter.poll))
            waiter_poll(&r->waiter, m->timers, TIMER_250_MS);
}

/* A transaction's WRITE has no data any more, and gets zeros. */
static struct fuse_in_header *copy_raw(const struct request *r)
{
    size_t bytes = request_raw_bytes(r->raw);
    struct fuse_in_header *raw = memcpy(memory_zalloc(r->raw->len), r->raw, bytes);
    if (raw->opcode == FUSE_WRITE && r->data) {
        assert(bytes + r->bytes == raw->len);
        memcpy((char *)raw + bytes, r->data, r->bytes);
    }
    return raw;
}

/* The kernel tells only of the first signal, and a later one may be fatal. */
static struct fuse_in_header *new_interrupt(const struct request *r)
{
    const struct {
        struct fuse_in_header header;
        struct fuse_interrupt_in body;
    } in = {{.len = sizeof(in), .opcode = FUSE_INTERRUPT, .unique = r->raw->unique | 1},
            {r->raw->unique}};
    return memcpy(memory_alloc(sizeof(in)), &in, sizeof(in));
}

/* `status` is for its cleanup. */
static void drop(struct request *r, int status)
{
    struct mount *m = r->mount;
    if (r->just_looked)
        last_walk_note(&m->requests->looked, r->caller, r->just_looked);
    if (r->just_found)
        last_walk_note(&m->requests->found, r->caller, r->just_found);
    if (r->stale)
        last_walk_note(&m->requests->retried, request_walker(r), r->stale);
    r->status = status;
    request_drop(r);
}

static void hand_over(struct request *r)
{
    struct mount *m = r->mount;
    struct lock_request *lock = r->opcode == FUSE_SETLKW ? lock_request_of(r) : NULL;
    const struct waiting_request waiting = {.record = {.lock_ticket = lock ? lock->lock.ticket : 0,
                                                       .lock_lease = r->fencing.lease,
                                                       .loss_mark = r->fencing.loss_mark},
                                            .raw = copy_raw(r)};
    if (timer_runs(&r->interrupt))
        array_append(&m->suspension->requests, &(struct waiting_request){.raw = new_interrupt(r)},
                     sizeof(waiting));
    array_append(&m->suspension->requests, &waiting, sizeof(waiting));
    if (lock && r->wait == REQUEST_WAITS)
        held_locks_suspend_wait(lock);
    drop(r, 0);
}

/* Admin requests and lock checks have deadlines of their own. */
static bool can_leave(struct request *r)
{
    if (request_is_detached(r) || r->replays ||
        (r->opcode == FUSE_GETLK && lock_request_of(r)->checks_flock))
        return false;
    if (nodeid_is_special(r->nodeid))
        return special_is_txn(r->nodeid);
    if (r->opcode == FUSE_WRITE && !r->kept)
        return false;
    /* An invalidation may be waiting for a kernel lock that it holds. */
    return !r->mount->suspension->needs_requests || is_direct_write(r->raw);
}

/* The cleanup of a write or a transaction would keep the error. Any other undoes the attempt. */
bool suspension_leave(struct request *r)
{
    if (!can_leave(r))
        return false;
    struct fuse_in_header *raw = copy_raw(r);
    add_held_back(r->mount, raw,
                  (struct handover_request){.lock_lease = r->fencing.lease,
                                            .loss_mark = r->fencing.loss_mark});
    memory_free(raw);
    if (timer_runs(&r->interrupt)) {
        raw = new_interrupt(r);
        add_held_back(r->mount, raw, (struct handover_request){0});
        memory_free(raw);
    }
    if (r->opcode == FUSE_FLUSH)
        deferred_repeat_close(r->handle);
    drop(r, r->opcode == FUSE_WRITE || r->opcode == FUSE_IOCTL ? 0 : -EROFS);
    return true;
}

/* Parked requests leave their queues first, or one that is dropped would pass its turn on. */
static void hand_over_all(struct mount *m)
{
    list_for_each_entry (struct request, parked, &m->requests->watchdog.live, in_watchdog)
        if (parked->wait == REQUEST_PARKED)
            waiter_remove(&parked->waiter);
    struct request *r;
    while ((r = watchdog_newest(&m->requests->watchdog)) && can_hand_over(r))
        hand_over(r);
}

static bool needs_requests(struct mount *m, const struct census *census, uint64_t now_us)
{
    uint64_t notifying_us = watchdog_notify_since_us(&m->requests->watchdog);
    return census->orders || m->pages->writeback || m->pages->flusher.state != FLUSHER_IDLE ||
           coherence_is_invalidating(m) || m->pages->sizes.settlings ||
           own_descriptor_needs_requests() || m->fencing->resend_rules.purges ||
           (notifying_us && now_us > notifying_us + BLOCKED_US) ||
           reply_threads_is_blocked(m, now_us - BLOCKED_US) ||
           query_lanes_are_busy(&m->requests->query_lanes, now_us);
}

static bool awaits_values(struct mount *m)
{
    return m->intake.is_stopping && rewrite_is_in_progress(m);
}

static bool has_unanswered_reads(struct mount *m)
{
    return !reply_threads_is_idle(m) || held_requests_exist(m->held_requests);
}

static void finish(struct mount *m)
{
    special_wake_all_pollers(m);
    channel_close(m);
    rewrite_ending_suspend(m);
    timers_close(m->timers);
    if (m->intake.is_stopping)
        ledger_updates_note_left(m);
    m->intake.is_at_rest = true;
    sem_post(&m->suspension->ended);
}

static void on_poll(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct suspension, poll)->mount;
    struct suspension *s = m->suspension;
    uint64_t now_us = clock_mono_us();
    const struct census census = take_census(m);
    s->writeback_error = failed_pages_error(m);
    if (!s->committed && (now_us > s->began_us + s->limit_s * 1000000ull || s->writeback_error)) {
        m->intake.is_stopping = false;
        stop_holding_back(m);
        channel_set_paused(m, false);
        sem_post(&s->ended);
        return;
    }
    if (census.orders) {
        stop_holding_back(m);
    } else {
        m->intake.holds_back = true;
        notify_hold_back(m, true);
    }
    if (m->locks->probed_doubt && !m->backend->has_leader(m->backend->ctx)) /* it is repeated */
        m->backend->cancel_change(m->backend->ctx, m->locks->probe_change);
    s->needs_requests = !s->committed && needs_requests(m, &census, now_us);
    if (s->needs_requests && s->is_for_stop)
        review_held_back(m);
    const bool serves = s->needs_requests || (!s->committed && awaits_values(m));
    timer_start(m->timers, timer, serves ? TIMER_10_MS : TIMER_150_US);
    channel_set_paused(m, !serves);
    if (!serves)
        postpone_polls(m);
    if (serves || m->running > census.waiting || has_unanswered_reads(m) || !notify_suspend(m))
        return;
    s->committed = true;
    hand_over_all(m);
    if (m->running == 0 && !has_unanswered_reads(m))
        finish(m);
}

/* The capped deadline of a parked request may have passed, but it is about to be handed over. */
static void cap_timeout(struct mount *m)
{
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog)
        r->deadline.waited_ms = 0;
    if (m->backend->cap_timeout)
        m->backend->cap_timeout(m->backend->ctx);
}

static void begin(struct inbox_item *item)
{
    struct mount *m = map_entry(item, struct suspension, begin)->mount;
    struct suspension *s = m->suspension;
    s->began_us = clock_mono_us();
    m->intake.is_stopping = s->is_for_stop;
    s->needs_requests = false;
    s->poll.expired = on_poll;
    if (s->is_for_stop) /* a restart gives up instead, so that no call fails for it */
        cap_timeout(m);
    failed_pages_commit_all(m);
    timer_start(m->timers, &s->poll, TIMER_NOW);
}

unsigned suspension_limit_s(const struct mount *m, bool is_for_stop)
{
    const unsigned timeout_s = timeout_capped_ms(m->backend->timeout_ms) / 1000;
    return is_for_stop ? SUSPENSION_MARGIN_S + SUSPENSION_TIMEOUTS * timeout_s : RESTART_LIMIT_S;
}

bool suspension_wait(struct mount *m, bool is_for_stop)
{
    struct suspension *s = m->suspension;
    s->is_for_stop = is_for_stop;
    s->limit_s = suspension_limit_s(m, is_for_stop);
    sem_init(&s->ended, 0, 0);
    s->begin.deliver = begin;
    inbox_put(m->inbox, &s->begin);
    while (sem_wait(&s->ended) != 0)
        continue; /* a signal */
    sem_destroy(&s->ended);
    return m->intake.is_at_rest;
}

/* ---- The handover ---- */

static bool is_suspected(struct mount *m, const struct fuse_in_header *in, uint64_t mark)
{
    if (mark == m->fencing->resend_rules.mark)
        return false;
    if (m->fencing->fence.scans)
        return true;
    if (in->opcode == FUSE_WRITE &&
        (((const struct fuse_write_in *)(in + 1))->write_flags & FUSE_WRITE_CACHE)) {
        const struct inode *inode = inode_find(m, inode_resolve(m, in->nodeid));
        return !inode || !resend_rules_allow_file(inode, mark);
    }
    return !resend_rules_allow(m, &(struct fence_origin){.caller = (pid_t)in->pid, .mark = mark});
}

/* The successor does not know the suspects, so it gets the verdict. */
static void save_request(struct mount *m, struct handover *h, struct handover_request record,
                         const struct fuse_in_header *in)
{
    record.loss_mark = !is_suspected(m, in, record.loss_mark);
    handover_add(h, HANDOVER_REQUEST, record);
    handover_add_data(h, in, in->len);
}

void suspension_save(struct mount *m, struct handover *h)
{
    struct array *requests = &m->suspension->requests;
    struct waiting_request waiting;
    while (requests->bytes) {
        requests->bytes -= sizeof(waiting);
        memcpy(&waiting, requests->data + requests->bytes, sizeof(waiting));
        save_request(m, h, waiting.record, waiting.raw);
        memory_free(waiting.raw);
    }
    handover_for_each (cursor, &m->suspension->held_back, HANDOVER_REQUEST, waiting.record)
        save_request(m, h, waiting.record, (const void *)cursor.data);
}

void suspension_restore(struct mount *m, const struct handover *h)
{
    struct handover_request record;
    handover_for_each (cursor, h, HANDOVER_REQUEST, record)
        serve_late(m, record, &cursor);
}
