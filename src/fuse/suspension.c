/* SPDX-License-Identifier: MIT */
#include "fuse/suspension.h"

#include "base/clock.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_request.h"
#include "fuse/request/request.h"
#include "fuse/special/special.h"

enum {
    BLOCKED_US = 2 * 1000,   /* an invalidation that takes so long waits for something */
    PATIENCE_US = 50 * 1000, /* doubled each time, since a slow link may be all that is wrong */
    MOST_PATIENCE_US = 3200 * 1000,
};

struct waiting_request {
    struct handover_request record;
    __typeof__(((struct request *)NULL)->raw) raw;
};

/* ---- Coming to rest ---- */

/* A signal is about to end a wait whose timer runs, and the kernel tells of it only once. */
static bool can_hand_over(const struct request *r)
{
    return r->raw.header.len &&
           (r->wait == REQUEST_PARKED || (r->wait == REQUEST_WAITS && !timer_runs(&r->interrupt)));
}

struct census {
    uint32_t waiting; /* can be handed over */
    uint32_t parked;  /* cannot */
    uint32_t orders;  /* which may take minutes */
};

static struct census take_census(const struct mount *m)
{
    struct census census = {0};
    list_for_each_entry (const struct request, r, &m->watchdog.live, in_watchdog) {
        census.waiting += can_hand_over(r);
        census.parked += !can_hand_over(r) && r->wait == REQUEST_PARKED;
        census.orders += r->wait == REQUEST_ORDERS;
    }
    return census;
}

static void hand_over(struct request *r)
{
    struct mount *m = r->mount;
    struct lock_request *lock = r->opcode == FUSE_SETLKW ? lock_request_of(r) : NULL;
    const struct waiting_request waiting = {.record.lock_ticket = lock ? lock->lock.ticket : 0,
                                            .raw = r->raw};
    array_append(&m->suspension.requests, &waiting, sizeof(waiting));
    if (lock && r->wait == REQUEST_WAITS)
        held_locks_suspend_wait(lock);
    if (r->just_looked)
        walk_note(&m->looked, r->caller, r->just_looked);
    if (r->stale)
        walk_note(&m->retried, request_walker(r), r->stale);
    request_drop(r);
}

/* Newest first, or an OPEN would pass its turn to the next. One that is resumed finishes here. */
static void hand_over_all(struct mount *m)
{
    struct request *r;
    while ((r = watchdog_newest(&m->watchdog)) && can_hand_over(r))
        hand_over(r);
}

static bool needs_requests(struct mount *m, const struct census *census, uint64_t now_us)
{
    struct suspension *s = &m->suspension;
    uint64_t notifying_us = m->watchdog.notify_since_us;
    if (census->orders || (notifying_us && now_us > notifying_us + BLOCKED_US))
        return true;
    if (!m->channel.paused || !census->parked || now_us < s->paused_us + s->patience_us)
        return false;
    if (s->patience_us < MOST_PATIENCE_US)
        s->patience_us *= 2;
    return true;
}

static void finish(struct mount *m)
{
    special_wake_all_pollers(m);
    channel_close(m);
    ending_drop_failed(m);
    timers_close(&m->timers);
    m->suspension.done = true;
    sem_post(&m->suspension.ended);
}

static void on_poll(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct mount, suspension.poll);
    struct suspension *s = &m->suspension;
    uint64_t now_us = clock_mono_us();
    const struct census census = take_census(m);
    if (!s->committed && now_us > s->until_us) {
        channel_set_paused(m, false);
        sem_post(&s->ended);
        return;
    }
    bool serves = !s->committed && needs_requests(m, &census, now_us);
    timer_start(&m->timers, timer, serves ? TIMER_10_MS : TIMER_150_US);
    if (!m->channel.paused)
        s->paused_us = now_us;
    channel_set_paused(m, !serves);
    if (serves || m->running > census.waiting || !notify_suspend(m))
        return;
    s->committed = true;
    hand_over_all(m);
    if (m->running == 0)
        finish(m);
}

static void begin(struct inbox_item *item)
{
    struct mount *m = map_entry(item, struct mount, suspension.begin);
    struct suspension *s = &m->suspension;
    s->until_us = clock_mono_us() + SUSPENSION_LIMIT_S * 1000000ull;
    s->patience_us = PATIENCE_US;
    s->poll.expired = on_poll;
    timer_start(&m->timers, &s->poll, TIMER_NOW);
}

bool suspension_wait(struct mount *m)
{
    struct suspension *s = &m->suspension;
    sem_init(&s->ended, 0, 0);
    s->begin.deliver = begin;
    inbox_put(m->inbox, &s->begin);
    while (sem_wait(&s->ended) != 0)
        continue; /* a signal */
    sem_destroy(&s->ended);
    return s->done;
}

/* ---- The handover ---- */

void suspension_save(struct mount *m, struct handover *h)
{
    struct array *requests = &m->suspension.requests;
    struct waiting_request waiting;
    while (requests->bytes) {
        requests->bytes -= sizeof(waiting);
        memcpy(&waiting, requests->data + requests->bytes, sizeof(waiting));
        handover_add(h, HANDOVER_REQUEST, waiting.record);
        handover_add_data(h, &waiting.raw, waiting.raw.header.len);
    }
}

void suspension_restore(struct mount *m, const struct handover *h)
{
    struct handover_request record;
    handover_for_each (cursor, h, HANDOVER_REQUEST, record) {
        m->suspension.lock_ticket = record.lock_ticket;
        channel_serve(m, cursor.data, cursor.data_bytes);
    }
    m->suspension.lock_ticket = 0;
}
