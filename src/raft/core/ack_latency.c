/* SPDX-License-Identifier: MIT */
/*
 * ack_latency.c - which members are too slow to hold a read lease while there are writes.
 *
 * Commits wait for every holder (grant.c), so a distant, overloaded or stopped one would set the
 * writers' pace. A member's lag is how long after the quorum it acknowledges an entry; it is
 * measured for all members, holders or not, one entry at a time. A lag of over half the quorum's
 * own latency makes the member *slow*: while that entry is outstanding, and then until the log has
 * been idle for PENALTY times the lag. A slow member is granted nothing and asks for each read.
 *
 * So a member that is always late holds leases only while the log is idle, a single late answer
 * costs it little, and either costs writers about one part in PENALTY of their time. Safety does
 * not depend on any of this.
 */
#include "base/number.h"
#include "raft/core/core.h"

enum { PENALTY = 16 };

/* The limit is for a latency that was measured across an outage. */
static bool is_late(const struct raft *r, const struct progress *p)
{
    uint64_t allowed_us = min_of(r->ack_latency.latency_us, r->options.lease_us) / 2;
    return p->behind_index && r->now_us > p->behind_us + allowed_us;
}

bool ack_latency_is_slow(const struct raft *r, const struct progress *p)
{
    return is_late(r, p) || r->now_us < p->slow_until_us;
}

static void observe_quorum(struct raft *r, uint64_t index)
{
    struct ack_latency *q = &r->ack_latency;
    if (index > q->index) {
        q->index = index;
        q->index_us = r->now_us;
    }
    if (q->timed_index && index >= q->timed_index) {
        q->latency_us = r->now_us - q->timed_us;
        q->timed_index = 0;
    }
    if (q->timed_index == 0 && r->log.last_index > q->seen_index) {
        q->timed_index = r->log.last_index;
        q->timed_us = r->now_us;
    }
    q->seen_index = r->log.last_index;
}

static void observe_member(struct raft *r, struct progress *p)
{
    if (p->behind_index && p->match >= p->behind_index) {
        /* No holder delays a commit for longer than a lease. */
        uint64_t lag_us = min_of(r->now_us - p->behind_us, r->options.lease_us);
        uint64_t until_us = r->ack_latency.index_us + PENALTY * lag_us;
        if (is_late(r, p) && until_us > p->slow_until_us)
            p->slow_until_us = until_us;
        p->behind_index = 0;
    }
    if (p->behind_index == 0 && p->match < r->ack_latency.index) {
        p->behind_index = r->ack_latency.index;
        p->behind_us = r->ack_latency.index_us;
    }
}

void ack_latency_observe(struct raft *r, uint64_t quorum_index)
{
    observe_quorum(r, quorum_index);
    for (uint32_t i = 0; i < r->config.count; i++)
        observe_member(r, &r->peers[i]);
}
