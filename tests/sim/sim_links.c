/* SPDX-License-Identifier: MIT */
/*
 * sim_links.c - what the protocol costs over links of known delay and rate, with the daemon's
 * timers.
 *
 * Each scenario starts a cluster of its own and asserts counts, which no machine's speed changes.
 * There are three voters and a learner. Disks take no time, so every wait is for a link. The seed
 * varies the phases of timers. All invariants are checked as usual.
 */
#include <inttypes.h>

#include "formats/level.h"
#include "raft/driver/timing.h"
#include "sim_world.h"

enum {
    MS = 1000,
    SECOND = 1000 * MS,
    MEGABYTE = 1000 * 1000,
    VOTERS = 3,
    DEADLINE_US = 60 * SECOND,
    FAR_US = 40 * MS,
    REQUEST_US = 50, /* from one FUSE request to the next */
    /* Linearizable reads, one after the other, that these commands make: */
    CAT_READS = 10, /* cat a/b/c/file */
    LS_READS = 252, /* ls -l, 20 files */
    ECHO_READS = 3, /* echo v > key, before its one change */
};

/* ---- The cluster ---- */

static void draw_links(struct sim_swarm *s, struct sim_rng *rng)
{
    (void)rng;
    *s = (struct sim_swarm){.founders = VOTERS + 1,
                            .learners = 1,
                            .level = LEVEL_HIGHEST,
                            .slots = VOTERS + 1,
                            .heartbeat_us = RAFT_DRIVER_HEARTBEAT_US,
                            .election_us = RAFT_DRIVER_ELECTION_US,
                            .lease_us = RAFT_DRIVER_LEASE_US,
                            .renew_us = RAFT_DRIVER_RENEW_US,
                            .idle_us = RAFT_DRIVER_IDLE_US,
                            .drift_ppm = 500,
                            .net_us = 100,
                            .entry_bytes = 100};
}

static void connect_slot(struct sim_world *w, const struct sim_slot *s, uint64_t round_trip_us)
{
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        w->wires[s->index][i].delay_us = w->wires[i][s->index].delay_us = round_trip_us / 2;
}

void sim_links_pass(struct sim_world *w, uint64_t for_us)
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

struct sim_slot *sim_links_found(struct sim_world *w, uint64_t seed, uint64_t round_trip_us)
{
    if (w->failed)
        return NULL;
    sim_world_found(w, seed, draw_links);
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        connect_slot(w, &w->slots[i], round_trip_us);
    while (!sim_some_leader(w) && w->now_us < DEADLINE_US && sim_world_turn(w))
        continue;
    sim_links_pass(w, 3 * SECOND + sim_below(&w->rng, w->swarm.heartbeat_us));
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
    if (w->failed)
        return;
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
    struct sim_slot *leader = sim_links_found(w, seed, 2 * MS);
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

/* ---- Round trips that a caller on a follower waits for ---- */

/* Returns how long it waited. */
static uint64_t read_times(struct sim_world *w, struct sim_slot *s, uint32_t count)
{
    uint64_t waited_us = 0;
    for (uint32_t i = 0; i < count && !w->failed; i++) {
        uint64_t begun_us = w->now_us, done = w->client.reads_done;
        sim_client_read(w, s);
        while (w->client.reads_done == done && sim_world_turn(w))
            if (w->now_us > begun_us + DEADLINE_US)
                sim_world_fail(w, "links: node %" PRIu64 " cannot read", s->node.id);
        waited_us += w->now_us - begun_us;
        sim_links_pass(w, REQUEST_US);
    }
    return waited_us;
}

/* A change through `s`, which forwards it unless it leads; returns how long it took. */
static uint64_t write_once(struct sim_world *w, struct sim_slot *leader, const struct sim_slot *s)
{
    uint64_t begun_us = w->now_us;
    if (s != leader)
        sim_links_pass(w, w->wires[s->index][leader->index].delay_us);
    if (!w->failed && !sim_client_propose(w, leader, 1))
        sim_world_fail(w, "links: a proposal was refused");
    wait_for_commit(w, s, leader->node.log.last);
    return w->now_us - begun_us;
}

static void begin_reading(struct sim_world *w, struct sim_slot *s)
{
    read_times(w, s, CAT_READS);
    sim_links_pass(w, 2 * FAR_US);
}

struct command {
    const char *first, *next; /* what is counted */
    uint32_t reads;
    bool writes;
};

/*
 * After idling, and again after pauses of up to a second. The first lease may be too short to last
 * until the second: leases are continuous from two round trips after the first read on.
 */
static void round_trips(struct sim_world *w, uint64_t seed, uint64_t round_trip_us,
                        const struct command *c)
{
    struct sim_slot *leader = sim_links_found(w, seed, round_trip_us);
    for (uint32_t i = 0; leader && i < 4 && !w->failed; i++) {
        struct sim_slot *s = follower_of(w, leader);
        uint64_t begun_us = w->now_us, waited_us = read_times(w, s, c->reads);
        if (c->writes)
            waited_us += write_once(w, leader, s);
        expect_at_most(w, i == 0 ? c->first : c->next, waited_us,
                       (2 * (i == 0) + 2 * c->writes) * round_trip_us);
        if (w->now_us < begun_us + 2 * round_trip_us)
            sim_links_pass(w, begun_us + 2 * round_trip_us - w->now_us);
        sim_links_pass(w, i == 0 ? 0 : sim_below(&w->rng, SECOND));
    }
}

static uint64_t messages_within(struct sim_world *w, uint64_t for_us)
{
    uint64_t count = 0;
    for (uint32_t from = 0; from < w->swarm.slots; from++)
        for (uint32_t to = 0; to < w->swarm.slots; to++)
            w->wires[from][to].messages = 0;
    sim_links_pass(w, for_us);
    for (uint32_t from = 0; from < w->swarm.slots; from++)
        for (uint32_t to = 0; to < w->swarm.slots; to++)
            count += w->wires[from][to].messages;
    return count;
}

/* A heartbeat and its answer for each member, and nothing else. */
static void idle_traffic(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *leader = sim_links_found(w, seed, FAR_US);
    if (!leader)
        return;
    uint64_t most = (SECOND / RAFT_DRIVER_HEARTBEAT_US + 1) * 2 * (w->swarm.slots - 1);
    expect_at_most(w, "messages in an idle second", messages_within(w, SECOND), most);
    read_times(w, follower_of(w, leader), CAT_READS);
    sim_links_pass(w, RAFT_DRIVER_IDLE_US + RAFT_DRIVER_LEASE_US);
    expect_at_most(w, "messages in an idle second after reads", messages_within(w, SECOND), most);
}

/* ---- What holders cost writers ---- */

/* Keeps `reader` renewing its lease, without waiting for the answer. */
static void poke(struct sim_world *w, struct sim_slot *reader)
{
    if (reader && reader->paused_until_us <= w->now_us && w->client.read_count == 0)
        sim_client_read(w, reader);
}

/* A holder that is as near as the quorum keeps its lease and delays nothing. */
static void near_holder(struct sim_world *w, uint64_t seed, uint64_t round_trip_us)
{
    struct sim_slot *leader = sim_links_found(w, seed, round_trip_us);
    if (!leader)
        return;
    struct sim_slot *holder = &w->slots[VOTERS];
    uint64_t lapses = 0, longest_us = 0;
    begin_reading(w, holder);
    for (uint64_t end_us = w->now_us + SECOND / 2; w->now_us < end_us && !w->failed;) {
        poke(w, holder);
        uint64_t took_us = write_once(w, leader, leader);
        longest_us = took_us > longest_us ? took_us : longest_us;
        lapses += !sim_holds_lease(w, holder);
    }
    expect_at_most(w, "us for a write beside a near holder", longest_us, round_trip_us);
    expect_at_most(w, "writes after which a near holder had no lease", lapses, 0);
}

/* The holder stops for good, or for three quarters of every 400 ms. */
static void stopped_holder(struct sim_world *w, uint64_t seed, uint64_t round_trip_us,
                           bool for_good)
{
    struct sim_slot *leader = sim_links_found(w, seed, round_trip_us);
    if (!leader)
        return;
    struct sim_slot *holder = follower_of(w, leader);
    uint64_t stalls = 0, longest_us = 0, stop_us = 0;
    begin_reading(w, holder);
    sim_links_pass(w, sim_below(&w->rng, RAFT_DRIVER_HEARTBEAT_US));
    expect_at_most(w, "holders without a lease", !sim_holds_lease(w, holder), 0);
    for (uint64_t end_us = w->now_us + 2 * SECOND; w->now_us < end_us && !w->failed;) {
        if (w->now_us >= stop_us) {
            holder->paused_until_us = w->now_us + (for_good ? DEADLINE_US : 300 * MS);
            stop_us = w->now_us + 400 * MS;
        }
        poke(w, holder);
        uint64_t took_us = write_once(w, leader, leader);
        stalls += took_us > round_trip_us;
        longest_us = took_us > longest_us ? took_us : longest_us;
        sim_links_pass(w, 10 * MS);
    }
    expect_at_most(w, "writes that a stopped holder stalled", stalls, 1);
    expect_at_most(w, "us for which it did", longest_us, 200 * MS - 1);
}

/* A learner that reads from 40 ms away; the voters are 2 ms apart. */
static void far_holder(struct sim_world *w, uint64_t seed, uint32_t writes, uint64_t pause_us)
{
    const uint64_t round_trip_us = 2 * MS;
    struct sim_slot *leader = sim_links_found(w, seed, round_trip_us);
    if (!leader)
        return;
    struct sim_slot *holder = &w->slots[VOTERS];
    connect_slot(w, holder, FAR_US);
    begin_reading(w, holder);
    expect_at_most(w, "us that a far holder waits while the log is idle",
                   read_times(w, holder, LS_READS), 0);
    uint64_t begun_us = w->now_us, alone_us = writes * (round_trip_us + pause_us);
    for (uint32_t i = 0; i < writes && !w->failed; i++) {
        poke(w, holder);
        write_once(w, leader, leader);
        sim_links_pass(w, pause_us);
    }
    expect_at_most(w, "us that a far holder costs a writer", w->now_us - begun_us - alone_us,
                   alone_us / 10);
    read_times(w, holder, 1);
    sim_links_pass(w, SECOND);
    expect_at_most(w, "us that a far holder waits when the log is idle again",
                   read_times(w, holder, LS_READS), 0);
}

/* Writes pause while the leases end, and no longer. */
static void transfer_from_holders(struct sim_world *w, uint64_t seed)
{
    struct sim_slot *leader = sim_links_found(w, seed, 2 * MS);
    if (!leader)
        return;
    struct sim_slot *next = follower_of(w, leader);
    begin_reading(w, &w->slots[VOTERS]);
    raft_driver_transfer(sim_slot_enter(w, leader), next->node.id);
    sim_slot_leave(w, leader);
    uint64_t begun_us = w->now_us;
    wait_for_commit(w, next, leader->node.log.last + 1);
    expect_at_most(w, "us for a transfer", w->now_us - begun_us, RAFT_DRIVER_LEASE_US + 10 * MS);
}

void sim_links(struct sim_world *w, uint64_t seed)
{
    static const uint64_t round_trips_us[] = {1 * MS, 2 * MS, 10 * MS, FAR_US};
    static const struct command commands[] = {
        {"us of cat after idling", "us of the next cat", CAT_READS, false},
        {"us of ls -l after idling", "us of the next ls -l", LS_READS, false},
        {"us of echo after idling", "us of the next echo", ECHO_READS, true}};
    w->failed = false; /* by the seed before */
    slow_link(w, seed, 2 * MEGABYTE, false);
    slow_link(w, seed, 12 * MEGABYTE, false);
    slow_link(w, seed, 12 * MEGABYTE, true);
    for (size_t i = 0; i < sizeof(round_trips_us) / sizeof(round_trips_us[0]); i++) {
        for (size_t k = 0; k < sizeof(commands) / sizeof(commands[0]); k++)
            round_trips(w, seed, round_trips_us[i], &commands[k]);
        near_holder(w, seed, round_trips_us[i]);
        stopped_holder(w, seed, round_trips_us[i], true);
        stopped_holder(w, seed, round_trips_us[i], false);
    }
    idle_traffic(w, seed);
    transfer_from_holders(w, seed);
    far_holder(w, seed, 1000, 0);
    far_holder(w, seed, 20, 150 * MS);
    far_holder(w, seed, 5, 700 * MS);
}
