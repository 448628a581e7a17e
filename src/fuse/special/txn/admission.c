/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/admission.h"

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/request/request.h"
#include "fuse/special/layer.h"

/* A sender is a lane, above a uid. */
enum lane { LANE_LIGHT = 1, LANE_HEAVY, LANE_QUERIES };

enum { ASSUMED_US = 3 }; /* of work, for each unit of weight */

/* A restart waits for running requests, so none starts meanwhile. */
static void on_poll(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct special_layer, admission.poll)->mount;
    struct txn_admission *all = &m->special->admission;
    struct ticket *ticket;
    while (
        !m->intake.holds_back &&
        (ticket = admission_next(&all->accounts, m->leaving ? UINT64_MAX / 2 : clock_mono_us()))) {
        struct request *r = map_entry(ticket, struct txn_ticket, ticket)->request;
        all->admitted++;
        waiter_resume(&r->waiter, m->leaving ? -EROFS : 0);
    }
    if (admission_has_waiters(&all->accounts) && !timer_runs(timer))
        timer_start(m->timers, timer, TIMER_10_MS);
}

void txn_admission_init(struct txn_admission *all)
{
    admission_init(&all->accounts);
    all->poll.expired = on_poll;
}

void txn_admission_ask(struct txn_ticket *t, struct request *r, uint32_t uid, uint64_t weight,
                       enum txn_kind kind)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    bool is_heavy = kind == TXN_LARGE_CHANGE || weight > ADMISSION_LIGHT;
    enum lane lane = kind == TXN_QUERY ? LANE_QUERIES : is_heavy ? LANE_HEAVY : LANE_LIGHT;
    uint64_t sender = (uint64_t)lane << 32 | uid;
    t->ticket.is_retry = t->sender == sender;
    t->ticket.weight = weight;
    t->request = r;
    t->sender = sender;
    r->wait_status = 0;
    if (admission_ask(&m->special->admission.accounts, &t->ticket, t->sender, clock_mono_us())) {
        flow_resume(r);
        return;
    }
    request_park_in_line(r, NULL, &m->special->admission.admitted, flow_resume);
    timer_start(m->timers, &m->special->admission.poll, TIMER_NOW);
}

/* The command of a caller that was killed is still in the log, but its work is never reported. */
void txn_admission_end(struct txn_ticket *t, int status, const struct store_result *result)
{
    debug_assert_thread("loop");
    if (t->ticket.state == TICKET_NONE)
        return;
    struct mount *m = t->request->mount;
    struct admission_control *accounts = &m->special->admission.accounts;
    struct work work = result ? result->work : (struct work){0};
    if (!result && status == -EINTR)
        work.elapsed_us = t->ticket.weight * ASSUMED_US;
    if (result && t->request->flight_charge_us > work.elapsed_us) /* the flight includes the work */
        work.elapsed_us = t->request->flight_charge_us;
    if (work.elapsed_us > 0)
        admission_charge(accounts, t->sender, work, clock_mono_us());
    admission_end(accounts, &t->ticket);
    if (admission_has_waiters(accounts))
        timer_start(m->timers, &m->special->admission.poll, TIMER_NOW);
}

bool txn_admission_find_overloader(struct mount *m, uint64_t now_us, uint32_t *uid)
{
    uint64_t sender = admission_overloader(&m->special->admission.accounts, now_us);
    *uid = (uint32_t)sender;
    return sender != 0;
}
