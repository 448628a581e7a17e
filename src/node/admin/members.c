/* SPDX-License-Identifier: MIT */
#include "node/admin/members.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "base/report.h"
#include "node/admin/member_spec.h"

enum {
    ASK_AGAIN_US = 500 * 1000, /* without an answer, or a sign that it was true */
    RETRY_US = 50 * 1000,      /* the leader is busy, or another one */
    POLL_US = 20 * 1000,       /* the configuration, or an introduction, is on its way */
};

struct members {
    struct admin_queue orders;
    const char *removed; /* this node's name, once it is out */

    /* The order that is worked on, told apart from one that took its place in memory. */
    const struct backend_order *order;
    uint64_t order_us;
    bool outdated; /* it is newer than what this node knows of the members */

    /* The question on its way for it. */
    uint64_t seq;
    uint64_t ask_at_us;
    int refused; /* negative errno: the leader will not do it */

    /* The node that is to be added. */
    bool inviting; /* the net asks */
    bool invited;  /* for this order */
    struct raft_net_introduction guest;
};

struct members *members_init(const struct contact *contact)
{
    struct members *m = memory_zalloc(sizeof(*m));
    admin_queue_init(&m->orders, contact);
    return m;
}

void members_close(struct members *m)
{
    assert(admin_queue_is_empty(&m->orders));
    memory_free(m);
}

struct admin_queue *members_queue(struct members *m)
{
    return &m->orders;
}

/* ---- What is wanted, and what is missing ---- */

static const struct raft_member *find(const struct raft_driver_status *status, const char *name)
{
    for (uint32_t i = 0; i < status->member_count; i++)
        if (strcmp(status->members[i].member.name, name) == 0)
            return &status->members[i].member;
    return NULL;
}

/* The next change on the way to the wish; false if it is fulfilled. */
static bool missing(const struct raft_member *known, const struct member_spec *spec,
                    struct raft_net_change *change)
{
    bool votes = known->voter || known->promote;
    change->member = known->id;
    if (spec->address[0] && strcmp(spec->address, known->address) != 0) {
        change->kind = RAFT_CHANGE_ADDRESS;
        memcpy(change->address, spec->address, sizeof(change->address));
        return true;
    }
    change->kind = spec->role == ROLE_VOTER ? RAFT_CHANGE_PROMOTE : RAFT_CHANGE_DEMOTE;
    return (spec->role == ROLE_VOTER && !votes) || (spec->role == ROLE_NONVOTER && votes);
}

/* `pending`: learners that are waiting for promotion count as voters. */
static bool voters_are_full(const struct raft_driver_status *status, bool pending)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < status->member_count; i++)
        voters += status->members[i].member.voter || (pending && status->members[i].member.promote);
    return voters >= (status->voter_limit ? status->voter_limit : RAFT_MAX_VOTERS);
}

/* What is missing of a member that is none yet; who it is, is to be found out. */
static int examine_new(const struct backend_order *order, const struct raft_driver_status *status,
                       const struct member_spec *spec, struct raft_net_change *change)
{
    if (order->kind != BACKEND_ORDER_ADD)
        return -ENOENT;
    if (!raft_net_is_name(order->name) || spec->address[0] == '\0')
        return -EINVAL;
    if (status->member_count == RAFT_MAX_MEMBERS ||
        (spec->role == ROLE_VOTER && !status->voter_limit && voters_are_full(status, true)))
        return -ENOSPC;
    change->kind = RAFT_CHANGE_ADD;
    change->promote = spec->role != ROLE_NONVOTER;
    memcpy(change->address, spec->address, sizeof(change->address));
    memcpy(change->name, order->name, sizeof(change->name));
    return 1;
}

static int examine_removal(const struct raft_member *known, const struct raft_driver_status *status,
                           struct raft_net_change *change)
{
    if (!known)
        return status->config_committed ? 0 : 1;
    *change = (struct raft_net_change){.kind = RAFT_CHANGE_REMOVE, .member = known->id};
    return 1;
}

/* How far an order is: 1 while it has to wait, with change->kind 0 if there is nothing to ask. */
static int examine(const struct backend_order *order, const struct raft_driver_status *status,
                   struct raft_net_change *change)
{
    const struct raft_member *known = find(status, order->name);
    struct member_spec spec;
    *change = (struct raft_net_change){0};
    if (order->kind == BACKEND_ORDER_REMOVE)
        return examine_removal(known, status, change);
    if (!member_spec_parse(&spec, order->text))
        return -EINVAL;
    if (!known)
        return examine_new(order, status, &spec, change);
    if (missing(known, &spec, change)) {
        bool votes = change->kind == RAFT_CHANGE_PROMOTE;
        return votes && !status->voter_limit && voters_are_full(status, true) ? -ENOSPC : 1;
    }
    change->kind = 0;
    bool awaits_promotion = spec.role == ROLE_VOTER && !known->voter;
    bool waits_for_vacancy = awaits_promotion && !known->replaces && voters_are_full(status, false);
    if (waits_for_vacancy && !status->voter_limit)
        return -ENOSPC;    /* it joined a cluster with all its voters, and votes once one leaves */
    if (waits_for_vacancy) /* it is a standby, which is all that -o voters allows */
        return status->config_committed ? 0 : 1;
    return status->config_committed && !awaits_promotion ? 0 : 1;
}

/* ---- Who is to be added ---- */

static void on_introduction(void *ctx, const struct raft_net_introduction *introduction)
{
    struct members *m = ctx;
    m->inviting = introduction->status == RAFT_INVITE_UNREACHABLE;
    if (m->invited)
        m->guest = *introduction;
}

static void stop_inviting(struct members *m, struct raft_driver *driver)
{
    if (m->inviting)
        raft_net_invite_stop(raft_driver_net(driver));
    m->inviting = false;
}

/* Fills in who it is; false while that is not known. */
static bool introduce(struct members *m, struct raft_driver *driver, struct raft_net_change *change)
{
    if (!m->invited) {
        m->invited = m->inviting = true;
        m->guest = (struct raft_net_introduction){.status = RAFT_INVITE_UNREACHABLE};
        snprintf(m->guest.why, sizeof(m->guest.why), "%s does not respond", change->address);
        raft_net_invite_start(raft_driver_net(driver), change->name, change->address,
                              on_introduction, m);
    }
    change->member = m->guest.join.id;
    change->promote = change->promote && m->guest.join.voter;
    return m->guest.status == RAFT_INVITE_INTRODUCED;
}

/* ---- Asking the leader ---- */

void members_change_done(struct members *m, uint64_t seq, enum raft_refusal refusal,
                         uint64_t now_us)
{
    if (seq != m->seq)
        return;
    /* The others are a matter of time; so is RAFT_INVALID, of a change that this node has not seen.
     */
    m->refused = refusal == RAFT_UNSAFE ? -EBUSY : 0;
    m->ask_at_us = now_us + (refusal == RAFT_ACCEPTED ? ASK_AGAIN_US : RETRY_US);
}

static void ask(struct members *m, struct raft_driver *driver, struct raft_net_change *change,
                uint64_t now_us)
{
    change->seq = ++m->seq;
    m->ask_at_us = now_us + ASK_AGAIN_US;
    if (!raft_driver_change(driver, change))
        m->ask_at_us = now_us + RETRY_US;
}

/* ---- Answers ---- */

/* Nothing is known of an order that has just become the oldest. */
static void work_on(struct members *m, const struct backend_order *order)
{
    if (order && order == m->order && order->asked_us == m->order_us)
        return;
    m->order = order;
    m->order_us = order ? order->asked_us : 0;
    m->refused = 0;
    m->ask_at_us = 0;
    m->seq++; /* an answer that is still on its way is dropped */
    m->invited = false;
}

/* What has become of the oldest order: 1 while it has to wait. */
static int outcome(const struct members *m, const struct backend_order *order,
                   const struct raft_driver_status *status, uint64_t now_us,
                   struct raft_net_change *change)
{
    if (m->removed)
        return order->kind == BACKEND_ORDER_REMOVE && strcmp(order->name, m->removed) == 0
                   ? 0
                   : -ETIMEDOUT;
    bool late = order_is_late(&m->orders, order, now_us);
    *change = (struct raft_net_change){0};
    if (m->outdated)
        return late ? -ETIMEDOUT : 1;
    int state = examine(order, status, change);
    if (state <= 0)
        return state;
    if (m->refused)
        return m->refused;
    if (change->kind != RAFT_CHANGE_ADD || !m->invited)
        return late ? -ETIMEDOUT : 1;
    if (m->guest.status == RAFT_INVITE_REFUSED)
        return -EADDRINUSE;
    bool nobody = m->guest.status == RAFT_INVITE_UNREACHABLE;
    return !late ? 1 : nobody ? -EHOSTUNREACH : -ETIMEDOUT;
}

static const char *explain(const struct members *m, const struct backend_order *order, int status)
{
    if (status == -EINVAL && strstr(order->text, "://"))
        return "give HOST:PORT, not a URL; nodes do not speak HTTP";
    switch (status) {
    case -EINVAL:
        return "invalid name, address or role: give HOST:PORT, voter or nonvoter, or both; a new "
               "member needs an address, and a name of letters, digits, '.', '_' and '-'";
    case -EBUSY:
        return "the reachable voters would no longer be a majority";
    case -ENOSPC:
        return "the cluster already has the maximum number of members or voters";
    case -ETIMEDOUT:
        return "timed out; the leader may still make the change";
    case -EHOSTUNREACH:
    case -EADDRINUSE:
        return m->guest.why;
    default:
        return strerror(-status);
    }
}

/* Answers all that can be; false if none is left, else the oldest needs *change (kind 0: time). */
static bool answer(struct members *m, const struct raft_driver_status *status,
                   const struct freshness *freshness, uint64_t now_us,
                   struct raft_net_change *change)
{
    struct list_link *link;
    while ((link = list_first(&m->orders.waiting))) {
        struct backend_order *order = order_of(link);
        work_on(m, order);
        m->outdated = !freshness_covers(freshness, status, order->asked_us);
        int state = outcome(m, order, status, now_us, change);
        if (state > 0)
            break;
        list_remove(link);
        if (state < 0)
            report_warn("cannot change .raft/members/%s: %s", order->name,
                        explain(m, order, state));
        if (state < 0 && order->why)
            snprintf(order->why, BACKEND_WHY_BYTES, "%s", explain(m, order, state));
        work_on(m, NULL);
        order->done(order, state);
    }
    return link != NULL;
}

void members_removed(struct members *m, const char *self)
{
    m->removed = self;
}

/* Whether an order is left; then what it needs next is in *change. */
static bool settle(struct members *m, struct raft_driver *driver, const struct freshness *freshness,
                   uint64_t now_us, struct raft_net_change *change)
{
    if (admin_queue_is_empty(&m->orders))
        return false;
    struct raft_driver_status *status = raft_driver_status(driver);
    bool waits = answer(m, status, freshness, now_us, change);
    memory_free(status);
    return waits;
}

uint64_t members_pump(struct members *m, struct raft_driver *driver, struct freshness *freshness,
                      uint64_t now_us)
{
    struct raft_net_change change;
    bool waits = settle(m, driver, freshness, now_us, &change);
    if (!waits || change.kind != RAFT_CHANGE_ADD)
        stop_inviting(m, driver);
    if (!waits)
        return UINT64_MAX;
    if (m->outdated)
        return freshness_renew(freshness, driver, now_us);
    if (!change.kind || (change.kind == RAFT_CHANGE_ADD && !introduce(m, driver, &change)))
        return now_us + POLL_US;
    if (now_us >= m->ask_at_us)
        ask(m, driver, &change, now_us);
    return m->ask_at_us;
}
