/* SPDX-License-Identifier: MIT */
/*
 * commit_notify.c - when a member is told of a commit.
 *
 * As a rule at once, by a heartbeat that is no round and gets no answer. That is a third of a
 * write's messages, and of the times that a member wakes up for it. Appends carry the commit index,
 * too. So in a burst, where each proposal follows the last commit within commit_notify_us (cp -r,
 * tar, a loop), the notice waits for the next append, which makes it needless. It waits longer the
 * longer the burst has lasted: a writer that awaits each change on another replica loses little,
 * and a long burst needs no short timers, which cost the kernel more.
 *
 * No caller waits for it: a member is told at once of what it has proposed itself, of all that the
 * log had when it asked for a read, and of everything while it holds a read lease. Only a look at a
 * replica as it is (local reads, events) sees the end of a burst later. The member that has
 * proposed last is sent to first.
 */
#include "raft/core/core.h"

/* A notice waits commit_notify_us for each so many proposals of the burst. */
enum { STEP_PROPOSALS = 16, MOST_STEPS = 4 };

static uint64_t due_us(const struct raft *r)
{
    uint64_t steps = r->burst / STEP_PROPOSALS;
    return r->committed_us +
           (steps < MOST_STEPS ? steps : MOST_STEPS) * r->options.commit_notify_us;
}

void commit_notify_count_proposal(struct raft *r)
{
    bool follows = r->commit_index < r->log.last_index ||
                   r->now_us < r->committed_us + r->options.commit_notify_us;
    r->burst = follows ? r->burst + 1 : 0;
}

void commit_notify_awaited_by(struct raft *r, raft_id member, bool proposes)
{
    int slot = membership_slot(r, member);
    if (r->role != RAFT_LEADER || slot < 0)
        return;
    r->peers[slot].awaited_index = r->log.last_index;
    if (proposes)
        r->first_slot = (uint32_t)slot;
}

struct progress *commit_notify_nth_peer(struct raft *r, uint32_t n)
{
    return &r->peers[(r->first_slot + n) % r->config.count];
}

uint64_t commit_notify_index(const struct raft *r, const struct progress *p)
{
    return p->match < r->commit_index ? p->match : r->commit_index;
}

bool commit_notify_is_due(const struct raft *r, const struct progress *p)
{
    if (commit_notify_index(r, p) <= p->commit_told)
        return false;
    bool awaited = p->commit_told < p->awaited_index || grant_is_held(r, p);
    return awaited || r->now_us >= due_us(r);
}

uint64_t commit_notify_next_us(const struct raft *r)
{
    for (uint32_t i = 0; i < r->config.count; i++) {
        const struct progress *p = &r->peers[i];
        if (!peer_is_self(r, p->id) && commit_notify_index(r, p) > p->commit_told)
            return due_us(r);
    }
    return UINT64_MAX;
}
