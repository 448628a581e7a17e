/* SPDX-License-Identifier: MIT */
#include "node/requests/barriers.h"

#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/thread.h"

enum {
    ROUNDS = 4,          /* read indexes asked for at a time: more only makes batches smaller */
    RETRY_US = 5 * 1000, /* after a refusal: the one asked leads no more, or is full */
    PROBE_US = 100 * 1000,
};

struct round {
    uint64_t token; /* 0: free */
    struct list batch;
};

struct barriers {
    struct contact *contact;
    bool local;
    uint64_t next_token;
    uint64_t probed_us;
    uint64_t hold_until_us;
    uint64_t unanswered_at; /* since when a read index is wanted in vain; 0: none is */
    uint64_t passed;
    uint64_t timed_out;

    bool session_open;
    uint64_t applied_index;
    struct list asked; /* no read index asked for yet */
    struct round rounds[ROUNDS];
    struct list applying;    /* the index is known, ascending, and not applied yet */
    struct list sessionless; /* wait for nothing but the session */
    bool damaged;            /* the store */
    struct list repairing;   /* wait for its repair */
};

static struct backend_barrier *barrier_of(struct list_link *link)
{
    return list_entry(link, struct backend_barrier, link);
}

struct barriers *barriers_init(struct contact *contact, bool local)
{
    struct barriers *b = memory_zalloc(sizeof(*b));
    b->contact = contact;
    b->local = local;
    b->next_token = clock_real_ns(); /* the leader may still answer this node's last life */
    list_init(&b->asked);
    list_init(&b->applying);
    list_init(&b->sessionless);
    list_init(&b->repairing);
    for (int i = 0; i < ROUNDS; i++)
        list_init(&b->rounds[i].batch);
    return b;
}

void barriers_close(struct barriers *b)
{
    assert(!barriers_pending(b));
    memory_free(b);
}

/* ---- From asked to passed ---- */

static void pass(struct barriers *b, struct backend_barrier *barrier)
{
    if (!b->session_open && (barrier->need_session || !b->local)) {
        list_push_back(&b->sessionless, &barrier->link);
        return;
    }
    b->passed++;
    barrier->done(barrier, 0);
}

static void time_out(struct barriers *b, struct backend_barrier *barrier)
{
    b->timed_out++;
    barrier->done(barrier, -ETIMEDOUT);
}

static void index_known(struct barriers *b, struct backend_barrier *barrier, uint64_t index)
{
    barrier->index = index;
    if (index <= b->applied_index)
        pass(b, barrier);
    else
        list_push_back(&b->applying, &barrier->link);
}

static void wait_for_repair(struct barriers *b, struct backend_barrier *barrier)
{
    if (b->damaged)
        list_push_back(&b->repairing, &barrier->link);
    else
        barrier->done(barrier, 0);
}

void barriers_submit(struct barriers *b, struct backend_barrier *barrier)
{
    debug_assert_thread("loop");
    bool local = b->local && !barrier->need_quorum;
    barrier->asked_us = clock_mono_us();
    barrier->asked_at = contact_clock(b->contact, barrier->asked_us);
    if (barrier->need_repaired)
        wait_for_repair(b, barrier);
    else if (local && (b->session_open || !barrier->need_session))
        barrier->done(barrier, 0);
    else if (contact_refuses(b->contact, barrier->asked_us))
        time_out(b, barrier);
    else if (local)
        pass(b, barrier);
    else
        list_push_back(&b->asked, &barrier->link);
}

void barriers_cancel(struct backend_barrier *barrier)
{
    debug_assert_thread("loop");
    if (!list_is_linked(&barrier->link))
        return;
    list_remove(&barrier->link);
    barrier->done(barrier, -EINTR);
}

/* ---- Read indexes ---- */

static struct round *round_of(struct barriers *b, uint64_t token)
{
    for (int i = 0; i < ROUNDS; i++)
        if (b->rounds[i].token == token)
            return &b->rounds[i];
    return NULL;
}

/* Nobody's request is let through while the cluster seems stalled, so ask on nobody's behalf. */
static bool should_probe(struct barriers *b, uint64_t now_us)
{
    return contact_refuses(b->contact, now_us) && now_us >= b->probed_us + PROBE_US;
}

static void note_unanswered(struct barriers *b, uint64_t now_us)
{
    bool wanted = !list_is_empty(&b->asked) || contact_refuses(b->contact, now_us);
    for (int i = 0; i < ROUNDS; i++)
        wanted = wanted || !list_is_empty(&b->rounds[i].batch);
    if (!wanted)
        b->unanswered_at = 0;
    else if (b->unanswered_at == 0)
        b->unanswered_at = contact_clock(b->contact, now_us);
}

uint64_t barriers_unanswered_us(const struct barriers *b, uint64_t now_us)
{
    return b->unanswered_at ? excess_of(contact_clock(b->contact, now_us), b->unanswered_at) : 0;
}

bool barriers_lack_quorum(const struct barriers *b, uint64_t now_us)
{
    return contact_lacks_leader(b->contact, now_us) ||
           (b->unanswered_at && contact_waited(b->contact, b->unanswered_at, now_us) &&
            contact_refuses(b->contact, now_us));
}

uint64_t barriers_pump(struct barriers *b, struct raft_driver *driver, uint64_t now_us)
{
    note_unanswered(b, now_us);
    if (raft_driver_leader(driver) == 0)
        return UINT64_MAX;
    struct round *round = round_of(b, 0);
    bool wanted = !list_is_empty(&b->asked) || should_probe(b, now_us);
    if (wanted && round && b->hold_until_us <= now_us) {
        uint64_t token = b->next_token++;
        b->probed_us = now_us;
        round->token = token;
        list_splice(&round->batch, &b->asked);
        if (!raft_driver_read(driver, token))
            barriers_read_done(b, token, 0, false);
    }
    return wanted && b->hold_until_us > now_us ? b->hold_until_us : UINT64_MAX;
}

bool barriers_runnable(struct barriers *b, struct raft_driver *driver, uint64_t now_us)
{
    return !list_is_empty(&b->asked) && round_of(b, 0) && b->hold_until_us <= now_us &&
           raft_driver_leader(driver) != 0;
}

/* The round is free again; those who wait in it asked before all others. */
static void take_back(struct barriers *b, struct round *round)
{
    list_splice(&round->batch, &b->asked);
    list_splice(&b->asked, &round->batch);
    round->token = 0;
}

void barriers_resend(struct barriers *b)
{
    for (int i = ROUNDS - 1; i >= 0; i--)
        take_back(b, &b->rounds[i]);
    b->hold_until_us = 0;
}

void barriers_read_done(struct barriers *b, uint64_t token, uint64_t index, bool ok)
{
    struct round *round = round_of(b, token);
    if (round && ok) {
        struct list_link *link;
        while ((link = list_pop_front(&round->batch)))
            index_known(b, barrier_of(link), index);
        round->token = 0;
        b->unanswered_at = 0;
        contact_progress(b->contact, clock_mono_us());
    } else if (round) {
        take_back(b, round);
        b->hold_until_us = clock_mono_us() + RETRY_US;
    }
}

void barriers_applied(struct barriers *b, uint64_t index)
{
    debug_assert_thread("loop");
    if (index > b->applied_index)
        b->applied_index = index;
    struct list_link *link;
    while ((link = list_first(&b->applying)) && barrier_of(link)->index <= index) {
        list_remove(link);
        pass(b, barrier_of(link));
    }
}

uint64_t barriers_applied_index(const struct barriers *b)
{
    return b->applied_index;
}

void barriers_session_open(struct barriers *b)
{
    b->session_open = true;
    struct list_link *link;
    while ((link = list_pop_front(&b->sessionless)))
        pass(b, barrier_of(link));
}

void barriers_corrupt(struct barriers *b)
{
    b->damaged = true;
}

void barriers_repaired(struct barriers *b)
{
    b->damaged = false;
    struct list_link *link;
    while ((link = list_pop_front(&b->repairing)))
        barrier_of(link)->done(barrier_of(link), 0);
}

/* ---- Deadlines ---- */

/* The queue's oldest if it is overdue, taken out. */
static struct backend_barrier *take_expired(struct barriers *b, struct list *q, uint64_t now_us)
{
    struct list_link *link = list_first(q);
    if (!link)
        return NULL;
    contact_watch(b->contact, barrier_of(link)->asked_at, now_us);
    if (!contact_expired(b->contact, barrier_of(link)->asked_at, now_us))
        return NULL;
    list_remove(link);
    return barrier_of(link);
}

static void expire_queue(struct barriers *b, struct list *q, uint64_t now_us)
{
    struct backend_barrier *barrier;
    while ((barrier = take_expired(b, q, now_us)))
        time_out(b, barrier);
}

/* What the others have can be had from them: no loss of contact, so each waits for its own time. */
static void expire_repairing(struct barriers *b, uint64_t now_us)
{
    struct list_link *link;
    while ((link = list_first(&b->repairing)) &&
           now_us >= barrier_of(link)->asked_us + b->contact->timeout_us) {
        list_remove(link);
        barrier_of(link)->done(barrier_of(link), -EUCLEAN);
    }
}

void barriers_expire(struct barriers *b, uint64_t now_us)
{
    expire_repairing(b, now_us);
    for (int i = 0; i < ROUNDS; i++)
        expire_queue(b, &b->rounds[i].batch, now_us);
    expire_queue(b, &b->asked, now_us);
    expire_queue(b, &b->applying, now_us);
    expire_queue(b, &b->sessionless, now_us);
}

bool barriers_pending(struct barriers *b)
{
    bool pending = !list_is_empty(&b->asked) || !list_is_empty(&b->applying) ||
                   !list_is_empty(&b->sessionless) || !list_is_empty(&b->repairing);
    for (int i = 0; i < ROUNDS; i++)
        pending = pending || !list_is_empty(&b->rounds[i].batch);
    return pending;
}

struct stall_sample barriers_progress(struct barriers *b)
{
    return (struct stall_sample){barriers_pending(b), b->passed, b->timed_out};
}
