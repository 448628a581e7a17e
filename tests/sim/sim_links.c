/* SPDX-License-Identifier: MIT */
/*
 * sim_links.c - what the protocol costs over links of known delay and rate, with the daemon's
 * timers.
 *
 * Each scenario starts a cluster of its own and asserts counts, which no machine's speed changes.
 * The seed varies the phases of timers and the times of disks. All invariants are checked as usual.
 */
#include <inttypes.h>

#include "raft/driver/timing.h"
#include "sim_world.h"

enum {
    MS = 1000,
    SECOND = 1000 * MS,
    MEGABYTE = 1000 * 1000,
    VOTERS = 3,
    DEADLINE_US = 60 * SECOND,
};

/* ---- The cluster ---- */

static void draw_links(struct sim_swarm *s, struct sim_rng *rng)
{
    *s = (struct sim_swarm){.founders = VOTERS,
                            .slots = VOTERS + 1,
                            .heartbeat_us = RAFT_DRIVER_HEARTBEAT_US,
                            .election_us = RAFT_DRIVER_ELECTION_US,
                            .lease_us = RAFT_DRIVER_LEASE_US,
                            .drift_ppm = 500,
                            .net_us = 100,
                            .disk_us = sim_between(rng, 100, 300),
                            .entry_bytes = 100};
}

static void connect_slot(struct sim_world *w, const struct sim_slot *s, uint64_t round_trip_us)
{
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        w->wires[s->index][i].delay_us = w->wires[i][s->index].delay_us = round_trip_us / 2;
}

static void pass(struct sim_world *w, uint64_t for_us)
{
    uint64_t end_us = w->now_us + for_us;
    while (w->heap.count > 0 && w->heap.events[0].at_us <= end_us && sim_world_turn(w))
        continue;
    w->now_us = end_us;
}

static void wait_for_commit(struct sim_world *w, const struct sim_slot *s, uint64_t index)
{
    uint64_t deadline_us = w->now_us + DEADLINE_US;
    while (s->commit < index && sim_world_turn(w))
        if (w->now_us > deadline_us)
            sim_world_fail(w, "links: node %" PRIu64 " does not commit %" PRIu64, s->node.id,
                           index);
}

/* An idle cluster; returns its leader, or NULL if the world has failed. */
static struct sim_slot *found(struct sim_world *w, uint64_t seed, uint64_t round_trip_us)
{
    sim_world_found(w, seed, draw_links);
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        connect_slot(w, &w->slots[i], round_trip_us);
    while (!sim_some_leader(w) && w->now_us < DEADLINE_US && sim_world_turn(w))
        continue;
    pass(w, 2 * SECOND + sim_below(&w->rng, w->swarm.heartbeat_us));
    struct sim_slot *leader = sim_some_leader(w);
    if (!leader)
        sim_world_fail(w, "links: nobody leads");
    return w->failed ? NULL : leader;
}

static struct sim_slot *follower_of(struct sim_world *w, const struct sim_slot *leader)
{
    return &w->slots[(leader->index + 1) % VOTERS];
}

static void expect_at_most(struct sim_world *w, const char *what, uint64_t count, uint64_t most)
{
    sim_trace_line(&w->trace, "%s: %" PRIu64 ", at most %" PRIu64, what, count, most);
    if (count > most)
        sim_world_fail(w, "links: %s: %" PRIu64 ", more than %" PRIu64, what, count, most);
}

/* ---- Bytes ---- */

/* Proposes about so many bytes in large entries; returns exactly how many. */
static uint64_t propose_bytes(struct sim_world *w, struct sim_slot *leader, uint64_t bytes)
{
    uint64_t total = 0;
    w->swarm.entry_bytes = RAFT_MAX_ENTRY_BYTES;
    while (total < bytes && !w->failed) {
        if (!sim_client_propose(w, leader, 1))
            sim_world_fail(w, "links: a proposal was refused");
        total += sim_log_at(&leader->node.log, leader->node.log.last)->bytes;
    }
    return total;
}

/* With `outage`, the link to one follower drops the first appends, as a broken connection does. */
static void slow_link(struct sim_world *w, uint64_t seed, uint64_t bytes, bool outage)
{
    struct sim_slot *leader = found(w, seed, 2 * MS);
    if (!leader)
        return;
    struct sim_wire *wires = w->wires[leader->index];
    for (uint32_t i = 0; i < VOTERS; i++)
        wires[i] = (struct sim_wire){.delay_us = wires[i].delay_us, .bytes_per_s = MEGABYTE};
    if (outage)
        sim_net_block(w, leader->index, follower_of(w, leader)->index, 50 * MS);
    uint64_t begun_us = w->now_us, needed = propose_bytes(w, leader, bytes);
    for (uint32_t i = 0; i < VOTERS; i++)
        expect_at_most(w, "bytes in flight", wires[i].bytes,
                       RAFT_MAX_INFLIGHT_BYTES + RAFT_MAX_APPEND_BYTES + MEGABYTE / 100);
    for (uint32_t i = 0; i < VOTERS; i++) {
        wait_for_commit(w, &w->slots[i], leader->node.log.last);
        expect_at_most(w, "bytes sent at 1 MB/s", wires[i].bytes, needed + needed / 100);
    }
    expect_at_most(w, "us to replicate them", w->now_us - begun_us, needed + SECOND / 2);
}

void sim_links(struct sim_world *w, uint64_t seed)
{
    slow_link(w, seed, 2 * MEGABYTE, false);
    if (!w->failed)
        slow_link(w, seed, 12 * MEGABYTE, false);
    if (!w->failed)
        slow_link(w, seed, 12 * MEGABYTE, true);
}
