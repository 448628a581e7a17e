/* SPDX-License-Identifier: MIT */
/*
 * sim_stalls.c - liveness under a leader that is heard but cannot commit or apply (core/stall.c).
 *
 * The cluster is that of sim_links.c, with the daemon's timers. Each scenario demands that commits
 * resume in time where a voter could do better, and counts the elections where none could.
 */
#include <inttypes.h>

#include "sim_world.h"

enum { MS = 1000, SECOND = 1000 * MS, VOTERS = 3, LARGE_BYTES = 1000 * 1000 };

static struct sim_slot *found(struct sim_world *w, uint64_t seed)
{
    return sim_links_found(w, seed, 2 * MS);
}

static struct sim_slot *voter_after(struct sim_world *w, const struct sim_slot *s, uint32_t steps)
{
    return &w->slots[(s->index + steps) % VOTERS];
}

static void expect(struct sim_world *w, bool holds, const char *otherwise)
{
    if (!holds && !w->failed)
        sim_world_fail(w, "stalls: %s", otherwise);
}

static void expect_same_leader(struct sim_world *w, const struct sim_slot *leader, uint32_t for_s,
                               const char *otherwise)
{
    uint64_t term = leader->term;
    sim_links_pass(w, for_s * (uint64_t)SECOND);
    expect(w, leader->role == RAFT_LEADER && leader->term == term, otherwise);
}

/* ---- Commits ---- */

static void narrow(struct sim_world *w, const struct sim_slot *s)
{
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        w->narrow_until_us[s->index][i] = w->narrow_until_us[i][s->index] = UINT64_MAX;
}

/* Sizes are drawn, so this may take several entries. */
static void propose_large(struct sim_world *w, struct sim_slot *leader)
{
    const struct sim_log *log = &leader->node.log;
    w->swarm.entry_bytes = LARGE_BYTES;
    while (sim_client_propose(w, leader, 1) && sim_log_at(log, log->last)->bytes <= LARGE_BYTES / 2)
        sim_links_pass(w, 10 * MS);
}

static void narrow_leader(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *old = found(w, seed);
    if (!old)
        return;
    narrow(w, old);
    expect_same_leader(w, old, 30, "an idle leader has stepped down");
    uint32_t elections = w->history.elections;
    propose_large(w, old);
    sim_links_pass(w, 9 * SECOND);
    struct sim_slot *next = sim_some_leader(w);
    expect(w, next && next != old, "a leader whose entries are dropped is not replaced");
    if (!next || w->failed)
        return;
    propose_large(w, next);
    expect_same_leader(w, next, 60, "a leader has stepped down for one starved follower");
    expect(w, next->commit == next->node.log.last, "the sound majority does not commit");
    expect(w, w->history.elections == elections + 1, "it took more than one election");
    uint8_t stalls = raft_peer_status(next->node.core, old->node.id, sim_slot_now(w, next)).stalls;
    expect(w, stalls == RAFT_STALL_ENTRIES, "the starved follower is not reported");
}

static void nobody_could_do_better(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *leader = found(w, seed);
    if (!leader)
        return;
    narrow(w, leader);
    sim_slot_crash(w, voter_after(w, leader, 1));
    sim_links_pass(w, SECOND);
    propose_large(w, leader);
    expect_same_leader(w, leader, 30, "a leader has stepped down, though no other can be elected");
}

/* It has the longest log, so it is the only one that can win. */
static void successor_dies(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *old = found(w, seed);
    if (!old)
        return;
    narrow(w, old);
    propose_large(w, old);
    for (uint32_t i = 0; i < 100 && old->role == RAFT_LEADER; i++)
        sim_links_pass(w, 100 * MS);
    sim_slot_crash(w, voter_after(w, old, 1));
    sim_net_heal(w);
    sim_links_pass(w, 9 * SECOND);
    expect(w, old->role == RAFT_LEADER && old->commit == old->node.log.last,
           "a leader that has stepped down never campaigns again");
}

static void all_narrow(struct sim_world *w, uint64_t seed)
{
    if (!found(w, seed))
        return;
    for (uint32_t i = 0; i < VOTERS; i++)
        narrow(w, &w->slots[i]);
    uint32_t elections = w->history.elections;
    for (uint32_t s = 0; s < 100 && !w->failed; s++) {
        struct sim_slot *leader = sim_some_leader(w);
        if (leader && leader->commit == leader->node.log.last)
            propose_large(w, leader);
        sim_links_pass(w, SECOND);
    }
    expect(w, w->history.elections <= elections + 4, "elections do not back off");
}

/* One entry takes at least 25 s. */
static void slow_is_not_stuck(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *leader = found(w, seed);
    if (!leader)
        return;
    for (uint32_t i = 0; i < VOTERS; i++)
        w->wires[leader->index][i].bytes_per_s = LARGE_BYTES / 50;
    propose_large(w, leader);
    expect_same_leader(w, leader, 60, "a slow link has caused an election");
}

static void stalled_followers(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *leader = found(w, seed);
    if (!leader)
        return;
    for (uint32_t i = 1; i < VOTERS; i++)
        voter_after(w, leader, i)->stalled_until_us = w->now_us + 15 * (uint64_t)SECOND;
    propose_large(w, leader);
    expect_same_leader(w, leader, 20, "the followers' disks have caused an election");
}

/* ---- Applying ---- */

static void set_stalls(struct sim_world *w, struct sim_slot *s, uint8_t stalls)
{
    raft_driver_set_stalls(sim_slot_enter(w, s), stalls);
    sim_slot_leave(w, s);
}

static void unfit_leader(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *old = found(w, seed);
    if (!old)
        return;
    struct sim_slot *fit = voter_after(w, old, 2), *last = voter_after(w, old, 1);
    for (uint32_t i = 0; i < VOTERS; i++)
        set_stalls(w, &w->slots[i], RAFT_STALL_APPLYING);
    expect_same_leader(w, old, 30, "leadership has moved, though no voter can apply");
    set_stalls(w, fit, 0);
    sim_links_pass(w, 6 * SECOND);
    expect(w, fit->role == RAFT_LEADER, "a leader that cannot apply is not replaced");
    set_stalls(w, last, 0);
    sim_links_pass(w, SECOND);
    uint32_t elections = w->history.elections;
    sim_slot_crash(w, fit);
    sim_links_pass(w, 4 * SECOND);
    expect(w, last->role == RAFT_LEADER && w->history.elections == elections + 1,
           "a voter that cannot apply has campaigned first");
}

static void blocked_changes(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *old = found(w, seed);
    if (!old)
        return;
    set_stalls(w, voter_after(w, old, 1), RAFT_STALL_CHANGES);
    expect_same_leader(w, old, 30, "leadership has moved for one follower's changes");
    set_stalls(w, voter_after(w, old, 2), RAFT_STALL_CHANGES | RAFT_STALL_APPLYING);
    expect_same_leader(w, old, 30, "leadership has moved for a follower that cannot apply");
    set_stalls(w, voter_after(w, old, 2), RAFT_STALL_CHANGES);
    sim_links_pass(w, 6 * SECOND);
    struct sim_slot *next = sim_some_leader(w);
    expect(w, next && next != old, "a leader that gets no follower's changes is not replaced");
}

void sim_stalls(struct sim_world *w, uint64_t seed)
{
    w->failed = false; /* by the seed before */
    narrow_leader(w, seed);
    nobody_could_do_better(w, seed);
    successor_dies(w, seed);
    all_narrow(w, seed);
    slow_is_not_stuck(w, seed);
    stalled_followers(w, seed);
    unfit_leader(w, seed);
    blocked_changes(w, seed);
}
