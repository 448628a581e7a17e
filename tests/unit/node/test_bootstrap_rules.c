/* SPDX-License-Identifier: MIT */
/*
 * The decision to create a cluster, in seeded worlds with random starts, stops, wipes, partitions
 * and views of DNS. A node asks one address at a time, so anything may happen within a round.
 *
 * Each machine has three addresses: one at which it listens, and two at which it does not, on
 * another interface and of another family. The oracle knows only DNS, directories and dials. It
 * must also catch each `flaw`, which breaks one rule by changing what the rules see or have kept.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "../../sim/sim_rng.h"
#include "node/identity/bootstrap_rules.h"

enum {
    MACHINES = 6,
    NAMES = 3,
    ANSWERS = 3 * NAMES * MACHINES,
    INCARNATIONS = 64,
    STEPS = 1500,
    SEEDS = 400,
};

enum flaw {
    NO_FLAW,
    ONE_ADDRESS_OF_A_NAME,
    SILENT_ADDRESS_IS_SKIPPED,
    CLAIM_IS_NOT_STORED,
    PLEDGE_IS_NOT_STORED,
    PLEDGE_LASTS_ONE_ROUND,
    EVERY_NODE_IS_READY,
    ONE_NODE_TOO_FEW,
};

/* Sets of incarnations are bit masks, as are those of machines. */
struct report {
    uint64_t self;
    uint64_t finds; /* what DNS led to throughout its last round */
    bool claimed;
};

struct machine {
    bool runs, is_member;
    struct report report;
    struct bootstrap_node node;
    unsigned dns[NAMES];
    unsigned cut_from;

    /* Its round in progress. */
    struct raft_net_answer answers[ANSWERS];
    struct report reports[ANSWERS];
    int target[ANSWERS]; /* -1: no node listens there */
    uint32_t next, count;
    uint64_t began_us, finding;
    bool met_several; /* machines under one name */
};

struct founded {
    uint64_t id, nodes, finds;
    unsigned machines;
};

static struct world {
    struct sim_rng rng;
    uint64_t now_us;
    enum flaw flaw;
    uint8_t expect;
    unsigned names, incarnations;
    bool has_idle_addresses, wipes;
    struct machine machines[MACHINES];
    struct founded clusters[INCARNATIONS];
    unsigned cluster_count;
    const char *violation;
} w;

static uint64_t draw(void)
{
    return sim_rng_next(&w.rng);
}

static unsigned below(unsigned n)
{
    return (unsigned)(draw() % n);
}

/* ---- Machines ---- */

static void wipe(struct machine *m)
{
    m->runs = m->is_member = false;
    m->report = (struct report){.self = 1ull << w.incarnations++};
    m->node = (struct bootstrap_node){
        .id = draw() | 1, .list = 1, .bootstraps = true, .expect = w.expect};
    if (w.flaw == ONE_NODE_TOO_FEW)
        m->node.expect--;
}

/* Keeps what bootstrap.c stores. */
static void restart(struct machine *m)
{
    const struct bootstrap_node was = m->node;
    m->node = (struct bootstrap_node){.id = was.id,
                                      .cluster = was.cluster,
                                      .list = was.list,
                                      .bootstraps = true,
                                      .expect = was.expect,
                                      .claimed = was.claimed && w.flaw != CLAIM_IS_NOT_STORED};
    if (was.pledge.founder != was.id && w.flaw != PLEDGE_IS_NOT_STORED)
        m->node.pledge = was.pledge;
    m->next = m->count = 0;
    m->runs = true;
}

static bool reaches(int from, int to)
{
    return w.machines[to].runs && !(w.machines[from].cut_from >> to & 1);
}

static void claim(struct machine *m)
{
    m->node.claimed = m->report.claimed = true;
}

/* A member dials a machine of its cluster's first configuration. */
static void dial(int from, int to)
{
    struct machine *m = &w.machines[to];
    for (const struct founded *c = w.clusters; c < w.clusters + w.cluster_count; c++) {
        if (c->id != w.machines[from].node.cluster || !(c->machines >> to & 1) ||
            !reaches(from, to))
            continue;
        if (m->node.cluster == c->id)
            m->is_member = true;
        else if (m->node.cluster == 0 && (c->nodes & m->report.self))
            m->node.cluster = c->id;
        else if (m->node.cluster == 0)
            claim(m);
    }
}

/* ---- The oracle: the promises of docs/setup.md ---- */

static void check_second(const struct founded *old, const struct founded *new)
{
    if (w.expect && (old->nodes & new->nodes))
        w.violation = "two clusters share a node";
    if (w.expect && ((old->nodes & new->finds) || (new->nodes & old->finds)))
        w.violation = "two clusters, of which one finds the other in DNS";
    for (unsigned i = 0; !w.expect && i < w.names; i++)
        if (w.machines[i].node.cluster == old->id)
            w.violation = "a second cluster while a listed node keeps its directory";
}

static void create(struct machine *m, const struct raft_net_round *round)
{
    static struct raft_config config;
    struct founded new = {.id = m->node.id, .finds = m->report.finds};
    config.count = 0;
    bootstrap_members(m->node.id, round, &config);
    assert_int_equal(config.members[0].id, m->node.id);
    for (uint32_t k = 0; k < m->count; k++) {
        if (!raft_config_find(&config, m->answers[k].reply.newcomer.member.id))
            continue;
        new.nodes |= m->reports[k].self;
        new.finds |= m->reports[k].finds;
        new.machines |= 1u << m->target[k];
        if (m->reports[k].claimed)
            w.violation = "a cluster at a claimed address";
    }
    assert_int_equal(config.count, __builtin_popcountll(new.nodes));
    if (config.count < w.expect)
        w.violation = "a cluster of too few nodes";
    if (!w.expect && m->met_several)
        w.violation = "a cluster by a name that leads to several machines";
    for (unsigned i = 0; i < w.cluster_count; i++)
        check_second(&w.clusters[i], &new);
    w.clusters[w.cluster_count++] = new;
    m->is_member = true;
}

/* ---- Rounds ---- */

static void add_address(struct machine *m, unsigned name, int target, uint8_t family, int host)
{
    m->target[m->count] = target;
    m->answers[m->count++] = (struct raft_net_answer){
        .entry = name, .family = family, .ip.s6_addr = {(uint8_t)host}, .reply.unreachable = true};
}

static void begin_round(int self)
{
    struct machine *m = &w.machines[self];
    m->began_us = w.now_us;
    m->next = m->count = 0;
    m->finding = 0;
    m->met_several = false;
    for (unsigned name = 0; name < w.names; name++) {
        uint32_t first = m->count;
        m->met_several = m->met_several || __builtin_popcount(m->dns[name]) > 1;
        for (int k = 0; k < MACHINES; k++) {
            int i = (self + k) % MACHINES; /* a resolver puts the nearest first */
            if (!(m->dns[name] >> i & 1))
                continue;
            m->finding |= w.machines[i].report.self;
            if (w.flaw == ONE_ADDRESS_OF_A_NAME && m->count > first)
                continue;
            if (w.has_idle_addresses)
                add_address(m, name, -1, RAFT_NET_IPV6, i);
            if (w.has_idle_addresses && !w.expect)
                add_address(m, name, -1, RAFT_NET_IPV4, i);
            add_address(m, name, i, RAFT_NET_IPV4, i);
        }
        if (m->count == first)
            add_address(m, name, -1, 0, MACHINES);
    }
}

static void ask(int self, uint32_t k)
{
    struct machine *m = &w.machines[self];
    struct raft_net_answer *a = &m->answers[k];
    int to = m->target[k];
    if (to < 0 || !reaches(self, to)) {
        if (w.flaw == SILENT_ADDRESS_IS_SKIPPED)
            a->family = 0;
        return;
    }
    const struct machine *other = &w.machines[to];
    struct raft_net_newcomer *c = &a->reply.newcomer;
    a->reply = (struct raft_net_join_reply){.cluster = other->node.cluster};
    m->reports[k] = other->report;
    if (other->is_member)
        return;
    *c = (struct raft_net_newcomer){.member = {.name = {(char)('a' + to)}, .promote = true},
                                    .families = RAFT_NET_IPV4};
    bootstrap_describe(&other->node, c);
    c->ready = c->ready || w.flaw == EVERY_NODE_IS_READY;
    for (uint32_t i = 0, bit = 0; i < m->count && bit < RAFT_NET_MAX_IPS; i++)
        if (m->answers[i].entry == a->entry)
            c->own_ips |= (uint16_t)((m->answers[i].ip.s6_addr[0] == to) << bit++);
}

static void end_round(struct machine *m)
{
    char why[1]; /* its text is for the end-to-end tests */
    const struct raft_net_round round = {m->answers, m->count, RAFT_NET_IPV4, m->began_us,
                                         w.now_us};
    uint64_t living = 0;
    for (int i = 0; i < MACHINES; i++)
        living |= w.machines[i].report.self;
    m->report.finds = m->finding & living;
    if (w.flaw == PLEDGE_LASTS_ONE_ROUND && m->node.pledge.founder != m->node.id)
        m->node.pledge = (struct bootstrap_pledge){0};
    if (bootstrap_decide(&m->node, &round, draw() | 1, &(struct text){why, sizeof(why), 0}) !=
        BOOTSTRAP_CREATE)
        return;
    m->node.cluster = m->node.id;
    if (below(8) == 0)
        restart(m); /* before the first entry is durable */
    else
        create(m, &round);
}

static void step(int self)
{
    struct machine *m = &w.machines[self];
    w.now_us += below(100 * 1000);
    if (!m->runs)
        return;
    if (m->is_member) {
        if (below(8) == 0)
            dial(self, (int)below(MACHINES));
        return;
    }
    if (m->next == m->count)
        begin_round(self);
    do
        ask(self, m->next++);
    while (m->next < m->count && m->target[m->next - 1] < 0);
    if (m->next == m->count)
        end_round(m);
}

/* ---- Worlds ---- */

/* Without -bootstrap-expect, name i is meant for machine i, but may lead to others too. */
static void change_dns(unsigned machines)
{
    unsigned name = below(w.names), view = below(1u << MACHINES);
    if (!w.expect)
        view = below(8) == 0 ? 0 : 1u << name | (below(3) == 0 ? view : 0);
    for (int i = 0; i < MACHINES; i++)
        if (machines >> i & 1)
            w.machines[i].dns[name] = view;
    for (int i = 0; w.expect && machines == 0 && i < MACHINES; i++)
        if (view >> i & 1)
            w.machines[i].dns[name] = view; /* a site with its own server */
}

static void disturb(void)
{
    struct machine *m = &w.machines[below(MACHINES)];
    unsigned what = below(16);
    if (what < 4)
        restart(m);
    else if (what < 5)
        m->runs = false;
    else if (what < 6 && w.wipes && w.incarnations < INCARNATIONS)
        wipe(m);
    else if (what < 7 && w.wipes && m->runs && below(4) == 0)
        claim(m);
    else if (what < 9)
        m->cut_from = below(3) == 0 ? below(1u << MACHINES) : 0;
    else
        change_dns(what < 12 ? 0 : what < 14 ? 1u << below(MACHINES) : ~0u);
}

static void heal(void)
{
    for (int i = 0; i < MACHINES; i++) {
        struct machine *m = &w.machines[i];
        if (!m->runs)
            restart(m);
        m->cut_from = 0;
        for (unsigned name = 0; name < w.names; name++)
            m->dns[name] = w.expect ? (1u << MACHINES) - 1 : 1u << name;
    }
}

static void run(uint64_t seed, bool expects, enum flaw flaw)
{
    memset(&w, 0, sizeof(w));
    w.rng.state = seed;
    w.flaw = flaw;
    w.expect = expects ? (uint8_t)(2 + below(2)) : 0;
    w.names = expects ? 1 : 1 + below(NAMES);
    w.has_idle_addresses = below(4) == 0;
    w.wipes = below(2) == 0;
    unsigned calm = 5u << below(3);
    for (int i = 0; i < MACHINES; i++) {
        wipe(&w.machines[i]);
        w.machines[i].runs = below(4) != 0;
    }
    for (unsigned i = 0; i < STEPS && !w.violation; i++) {
        if (below(calm) == 0)
            disturb();
        step((int)below(MACHINES));
    }
    heal();
    for (unsigned i = 0; i < 2 * STEPS && w.cluster_count == 0; i++)
        step((int)below(MACHINES));
}

static void keeps_its_promise(bool expects)
{
    unsigned with_two = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run(seed, expects, NO_FLAW);
        if (w.violation)
            fail_msg("seed %ju: %s", (uintmax_t)seed, w.violation);
        if (!w.wipes && w.cluster_count == 0)
            fail_msg("seed %ju: no cluster forms after the faults have ended", (uintmax_t)seed);
        with_two += w.cluster_count > 1;
    }
    assert_true(with_two > 0); /* the worlds reach the limits of the promise */
}

static void bootstrap_keeps_its_promise(void **state)
{
    (void)state;
    keeps_its_promise(false);
}

static void bootstrap_expect_keeps_its_promise(void **state)
{
    (void)state;
    keeps_its_promise(true);
}

static void is_caught(bool expects, enum flaw flaw)
{
    for (uint64_t seed = 1; seed <= 10 * SEEDS; seed++) {
        run(seed, expects, flaw);
        if (w.violation) {
            print_message("flaw %d, seed %ju: %s\n", flaw, (uintmax_t)seed, w.violation);
            return;
        }
    }
    fail_msg("flaw %d is not caught", flaw);
}

static void broken_rules_are_caught(void **state)
{
    (void)state;
    for (enum flaw flaw = ONE_ADDRESS_OF_A_NAME; flaw <= CLAIM_IS_NOT_STORED; flaw++)
        is_caught(false, flaw);
    for (enum flaw flaw = SILENT_ADDRESS_IS_SKIPPED; flaw <= ONE_NODE_TOO_FEW; flaw++)
        is_caught(true, flaw);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bootstrap_keeps_its_promise),
        cmocka_unit_test(bootstrap_expect_keeps_its_promise),
        cmocka_unit_test(broken_rules_are_caught),
    };
    return cmocka_run_group_tests_name("bootstrap_rules", tests, NULL, NULL);
}
