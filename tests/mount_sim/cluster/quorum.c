/* SPDX-License-Identifier: MIT */
#include "cluster/quorum.h"

#include "base/memory.h"
#include "base/number.h"
#include "cluster/driver.h"
#include "cluster/event.h"
#include "cluster/host.h"
#include "cluster/link.h"
#include "cluster/log.h"
#include "cluster/trouble.h"
#include "machine/fiber.h"
#include "machine/random.h"
#include "schedule/outcome.h"

struct appended {
    struct list_link link;
    struct buf *payload;
    int proposer;
    uint64_t proposed_us;
};

/* What a node has last been told. */
struct belief {
    int leader;
    uint64_t term;
    uint64_t doubt_us; /* when it will give that leader up; or NEVER */
    uint64_t since_us; /* of that leader, in whatever term */
};

static struct quorum {
    int leader;
    uint64_t term;
    uint64_t election_us; /* or NEVER */
    struct list tail;
    uint64_t tail_count;
    struct belief beliefs[NODES];
    uint64_t silent_since_us[NODES][NODES];
    uint64_t leader_seen_us[NODES]; /* NEVER while it does */
} quorum;

int quorum_leader(void)
{
    return quorum.leader;
}

uint64_t quorum_term(void)
{
    return quorum.term;
}

/* ---- Who hears whom ---- */

static bool runs(int node)
{
    return driver_runs(&hosts[node]) && !hosts[node].pauses;
}

/* A paused node finds the messages in its sockets afterwards. */
static bool hears(int listener, int sender)
{
    const struct host *to = &hosts[listener], *from = &hosts[sender];
    return driver_runs(to) && runs(sender) && !to->cuts && !from->cuts && !to->deafnesses &&
           !from->mutenesses;
}

bool quorum_answers(int node)
{
    for (int peer = 0; peer < NODES; peer++)
        if (peer != node && hears(node, peer) && hears(peer, node))
            return true;
    return false;
}

uint64_t quorum_silent_since_us(int listener, int sender)
{
    return quorum.silent_since_us[listener][sender];
}

static void note_silence(int node, int peer)
{
    uint64_t *since_us = &quorum.silent_since_us[node][peer];
    if (node == peer || hears(node, peer))
        *since_us = NEVER;
    else if (*since_us == NEVER)
        *since_us = clock_us - random_below("heartbeat", (uint64_t)peer, RAFT_DRIVER_HEARTBEAT_US);
}

/* ---- The tail ---- */

void quorum_append(struct buf *payload, int proposer, uint64_t proposed_us)
{
    struct appended *a = memory_alloc(sizeof(*a));
    *a = (struct appended){.payload = payload, .proposer = proposer, .proposed_us = proposed_us};
    list_push_back(&quorum.tail, &a->link);
    quorum.tail_count++;
}

static struct appended take_first(void)
{
    struct appended *first = list_entry(list_pop_front(&quorum.tail), struct appended, link);
    const struct appended copy = *first;
    memory_free(first);
    quorum.tail_count--;
    return copy;
}

void quorum_commit(uint64_t index)
{
    while (quorum.tail_count && log_last_index() < index) {
        const struct appended a = take_first();
        log_append(&(struct raft_entry){.term = quorum.term,
                                        .kind = RAFT_ENTRY_COMMAND,
                                        .payload = a.payload},
                   a.proposer, a.proposed_us);
    }
}

/* ---- Elections ---- */

static bool can_lead(int node)
{
    return quorum_answers(node) && !hosts[node].stalls && !driver_needs_snapshot(&hosts[node]);
}

static uint64_t believed_since_us(int node, int leader)
{
    return quorum.beliefs[node].leader == leader ? quorum.beliefs[node].since_us : clock_us;
}

void quorum_elect(int node)
{
    if (!can_lead(node))
        return;
    quorum_commit(log_last_index() + random_below("surviving entries", 0, quorum.tail_count + 1));
    while (quorum.tail_count)
        buf_unref(take_first().payload);
    quorum.leader = node;
    quorum.term++;
    quorum.election_us = NEVER;
    log_append(&(struct raft_entry){.term = quorum.term, .kind = RAFT_ENTRY_NOOP}, -1,
               believed_since_us(node, node));
    trace(TRACE_CALLS, "n%d leads in term %ju", node + 1, quorum.term);
    quorum_review();
    event_raise(node, NULL, "leads", NULL);
}

bool quorum_raise_level(unsigned level)
{
    if (quorum.leader < 0 || !can_lead(quorum.leader) || quorum.tail_count)
        return false;
    log_append_config(level, quorum.term);
    quorum_elect(quorum.leader); /* so its driver learns of the entry */
    return true;
}

static void hold_election(void)
{
    const int first = (int)random_below("election", 0, NODES);
    quorum.leader = -1;
    quorum.election_us = NEVER;
    for (int i = 0; i < NODES && quorum.leader < 0; i++)
        quorum_elect((first + i) % NODES);
}

/* The end of a leader's daemon breaks its connections, so the others wait only for its lease. */
static uint64_t timeout_us(const char *kind, int node, int leader)
{
    const bool is_gone = leader < 0 || !driver_runs(&hosts[leader]);
    const uint64_t least_us = is_gone ? RAFT_DRIVER_LEASE_US : RAFT_DRIVER_ELECTION_US;
    return clock_us + least_us + random_below(kind, (uint64_t)node, least_us);
}

static void plan_election(void)
{
    const int leader = quorum.leader;
    bool is_needed = leader >= 0 && !quorum_answers(leader);
    for (int node = 0; leader < 0 && node < NODES; node++)
        is_needed |= can_lead(node);
    if (!is_needed)
        quorum.election_us = NEVER;
    else if (quorum.election_us == NEVER)
        quorum.election_us = timeout_us("election timeout", 0, leader);
}

/* ---- Beliefs ---- */

static void tell(int node, int leader)
{
    quorum.beliefs[node] =
        (struct belief){leader, quorum.term, NEVER, believed_since_us(node, leader)};
    link_notify(node, (struct message){.kind = MESSAGE_LEADER,
                                       .index = id_of_node(leader),
                                       .number = quorum.term});
}

/* The others learn of a leader from itself, so never before it knows. */
static bool sees_leader(int node)
{
    const int leader = quorum.leader;
    if (leader < 0)
        return false;
    if (node == leader)
        return quorum_answers(node);
    return hears(node, leader) && hosts[leader].driver->term == quorum.term &&
           raft_driver_leads(hosts[leader].driver);
}

uint64_t quorum_silence_us(int node)
{
    return excess_of(clock_us, quorum.leader_seen_us[node]);
}

static void note_leader_seen(int node)
{
    uint64_t *seen_us = &quorum.leader_seen_us[node];
    *seen_us = runs(node) && sees_leader(node) ? NEVER : min_of(*seen_us, clock_us);
}

static void review_belief(int node)
{
    struct belief *belief = &quorum.beliefs[node];
    const int leader = quorum.leader;
    if (!driver_runs(&hosts[node])) {
        *belief = (struct belief){.leader = -1, .doubt_us = NEVER};
    } else if (!runs(node)) {
        belief->doubt_us = NEVER;
    } else if (sees_leader(node)) {
        belief->doubt_us = NEVER;
        if (belief->leader != leader || belief->term != quorum.term)
            tell(node, leader);
    } else if (belief->leader >= 0 && belief->doubt_us == NEVER) {
        belief->doubt_us = timeout_us("doubt", node, belief->leader);
    }
}

void quorum_review(void)
{
    for (int node = 0; node < NODES; node++) {
        for (int peer = 0; peer < NODES; peer++)
            note_silence(node, peer);
        note_leader_seen(node);
        review_belief(node);
        driver_wake(&hosts[node]); /* a link may be open again */
    }
    plan_election();
    trouble_review();
    fiber_wake(&quorum);
}

void quorum_note_gone(int node)
{
    if (quorum.leader == node)
        quorum.leader = -1;
    quorum_review();
}

static uint64_t next_deadline_us(void)
{
    uint64_t next_us = quorum.election_us;
    for (int node = 0; node < NODES; node++)
        next_us = min_of(next_us, quorum.beliefs[node].doubt_us);
    return next_us;
}

static void *observe(void *arg)
{
    (void)arg;
    for (;;) {
        while (next_deadline_us() > clock_us)
            fiber_wait(&quorum, next_deadline_us());
        for (int node = 0; node < NODES; node++) {
            if (quorum.beliefs[node].doubt_us > clock_us)
                continue;
            if (quorum.leader == node)
                quorum.leader = -1; /* it steps down */
            tell(node, -1);
        }
        if (quorum.election_us <= clock_us)
            hold_election();
        quorum_review();
    }
    return NULL;
}

void quorum_init(void)
{
    if (quorum.term == 0)
        fiber_start("quorum", 0, observe, NULL);
    quorum = (struct quorum){.leader = -1, .term = 1, .election_us = NEVER};
    list_init(&quorum.tail);
    for (int node = 0; node < NODES; node++)
        quorum.beliefs[node] = (struct belief){.leader = -1, .doubt_us = NEVER};
}
