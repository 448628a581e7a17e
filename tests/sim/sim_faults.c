/* SPDX-License-Identifier: MIT */
/*
 * sim_faults.c - the nemesis: breaks machines, disks, links and clocks, and changes the members.
 *
 * It may do anything but what no consensus survives. The one rule (the atlas): of every
 * configuration that is or may yet come into force, a majority of each half's voters keeps its
 * disk. So whenever the cluster does not come to rest afterwards, the core is to blame.
 */
#include <inttypes.h>
#include <string.h>

#include "formats/level.h"
#include "sim_world.h"

static struct sim_slot *some_slot(struct sim_world *w)
{
    return &w->slots[sim_below(&w->rng, w->swarm.slots)];
}

struct sim_slot *sim_some_leader(struct sim_world *w)
{
    uint32_t start = (uint32_t)sim_below(&w->rng, w->swarm.slots);
    for (uint32_t i = 0; i < w->swarm.slots; i++) {
        struct sim_slot *s = &w->slots[(start + i) % w->swarm.slots];
        if (s->node.up && s->paused_until_us <= w->now_us && raft_role(s->node.core) == RAFT_LEADER)
            return s;
    }
    return NULL;
}

/* A moment, an election, or several. */
static uint64_t some_time(struct sim_world *w)
{
    static const uint32_t eighths[] = {1, 4, 8, 16, 40};
    uint64_t most = (uint64_t)w->swarm.election_us * eighths[sim_below(&w->rng, 5)] / 8;
    return sim_between(&w->rng, 1, most);
}

/* ---- Machines ---- */

void sim_fault_crash(struct sim_world *w, struct sim_slot *s)
{
    sim_slot_crash(w, s);
    sim_world_schedule(w, some_time(w),
                       (struct sim_event){.kind = SIM_BOOT, .slot = s->index, .life = s->life});
}

struct lasting {
    const struct sim_world *world;
    raft_id but;
};

static bool keeps_its_disk(const void *ctx, raft_id id)
{
    const struct lasting *l = ctx;
    return id != l->but && !sim_id_is_wiped(l->world, id) &&
           !l->world->slots[id % 10 - 1].went_back;
}

/* Another entry was committed in its place. */
static bool was_lost(const struct sim_history *h, const struct sim_configured *c)
{
    if (c->index > h->commit)
        return false;
    const struct sim_config *committed = h->committed[c->index - 1].entry.config;
    return !committed || &committed->decoded != c->config;
}

uint64_t sim_config_in_force(const struct sim_world *w)
{
    const struct sim_history *h = &w->history;
    uint64_t in_force = 0;
    for (uint32_t i = 0; i < h->config_count; i++)
        if (h->configs[i].index <= h->commit && h->configs[i].index > in_force &&
            !was_lost(h, &h->configs[i]))
            in_force = h->configs[i].index;
    return in_force;
}

bool sim_may_do_without(const struct sim_world *w, const struct sim_slot *s, sim_has has,
                        const void *ctx)
{
    const struct sim_history *h = &w->history;
    uint64_t in_force = sim_config_in_force(w);
    for (uint32_t i = 0; i < h->config_count; i++) {
        if (h->configs[i].index < in_force || was_lost(h, &h->configs[i]))
            continue;
        const struct raft_member *m = raft_config_find(h->configs[i].config, s->node.id);
        bool may_become_voter = m && (m->promote || m->replaces);
        if (may_become_voter || !sim_is_quorum(h->configs[i].config, has, ctx))
            return false;
    }
    return true;
}

static void wipe(struct sim_world *w, struct sim_slot *s)
{
    struct lasting lasting = {.world = w, .but = s->node.id};
    if (s->life + 1 < SIM_MAX_LIVES && !s->went_back &&
        sim_may_do_without(w, s, keeps_its_disk, &lasting))
        sim_slot_wipe(w, s);
}

static void jump_clock(struct sim_world *w, struct sim_slot *s)
{
    s->clock_us += some_time(w);
    s->timer_at_us = UINT64_MAX;
    if (s->node.up)
        sim_slot_arm_timer(w, s);
}

/* Leases do not survive that, but a moment later all is well again (sim_client.c). */
static void freeze(struct sim_world *w, struct sim_slot *s)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (leader && sim_chance(&w->rng, 500))
        s = leader;
    sim_slot_wake(w, s);
    s->frozen_at_us = w->now_us;
    s->paused_until_us = w->now_us + some_time(w);
    uint64_t lease_us = w->swarm.lease_us + w->swarm.lease_us / RAFT_CLOCK_DRIFT;
    if (s->node.options.lease && w->doubt_until_us < s->paused_until_us + lease_us)
        w->doubt_until_us = w->hot_until_us = s->paused_until_us + lease_us;
}

static void stall_disk(struct sim_world *w, struct sim_slot *s)
{
    if (sim_chance(&w->rng, 500))
        s->stalled_until_us = w->now_us + some_time(w);
    else
        s->disk_us = w->swarm.disk_us * (sim_chance(&w->rng, 500) ? 1 : 50);
}

/* ---- Links ---- */

enum cut { CUT_BOTH, CUT_INTO, CUT_OUT_OF };

static void cut_link(struct sim_world *w, uint32_t a, uint32_t b, enum cut cut, uint64_t for_us)
{
    if (cut != CUT_INTO)
        sim_net_block(w, a, b, for_us);
    if (cut != CUT_OUT_OF)
        sim_net_block(w, b, a, for_us);
}

static void isolate(struct sim_world *w, uint32_t slot, enum cut cut, uint64_t for_us)
{
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        if (i != slot)
            cut_link(w, slot, i, cut, for_us);
}

/* Two sides that do not hear each other, perhaps with one node (the bridge) that hears both. */
static void split(struct sim_world *w, enum cut cut, bool with_bridge, uint64_t for_us)
{
    uint64_t sides = sim_rng_next(&w->rng);
    uint32_t bridge = with_bridge ? (uint32_t)sim_below(&w->rng, w->swarm.slots) : SIM_MAX_SLOTS;
    for (uint32_t a = 0; a < w->swarm.slots; a++)
        for (uint32_t b = 0; b < w->swarm.slots; b++)
            if (a != bridge && b != bridge && (sides >> a & 1) && !(sides >> b & 1))
                cut_link(w, a, b, cut, for_us);
}

static void partition(struct sim_world *w)
{
    enum cut cut = sim_chance(&w->rng, 500) ? CUT_BOTH : (enum cut)sim_below(&w->rng, 3);
    uint64_t for_us = some_time(w);
    struct sim_slot *leader = sim_some_leader(w);
    switch (sim_below(&w->rng, 5)) {
    case 0:
        isolate(w, leader ? leader->index : 0, cut, for_us);
        break;
    case 1:
        isolate(w, some_slot(w)->index, cut, for_us);
        break;
    case 2:
        split(w, cut, true, for_us);
        break;
    default:
        split(w, cut, false, for_us);
        break;
    }
}

static void flap(struct sim_world *w)
{
    uint32_t a = some_slot(w)->index;
    uint32_t b = some_slot(w)->index;
    if (a == b)
        return;
    cut_link(w, a, b, CUT_BOTH, 4 * some_time(w));
    w->flap_us[a][b] = w->flap_us[b][a] = sim_between(&w->rng, 1000, w->swarm.election_us);
}

static void lose_connection(struct sim_world *w)
{
    struct sim_slot *s = some_slot(w);
    struct sim_slot *peer = some_slot(w);
    if (s->node.up && s != peer)
        sim_world_schedule(w, 0,
                           (struct sim_event){.kind = SIM_LOST,
                                              .slot = s->index,
                                              .life = s->life,
                                              .boot = s->boots,
                                              .peer = peer->node.id});
}

/* ---- What a lease must survive (core/lease.c) ---- */

static void follow_up(struct sim_world *w, enum sim_fault fault, uint64_t within_us)
{
    sim_world_schedule(w, sim_between(&w->rng, 1, within_us),
                       (struct sim_event){.kind = SIM_NEMESIS, .fault = fault});
}

static void make_deaf(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    struct sim_slot *s = some_slot(w);
    if (!leader || s == leader)
        return;
    cut_link(w, leader->index, s->index, CUT_BOTH, 4 * (uint64_t)w->swarm.election_us);
    w->deaf = s->index;
    if (sim_chance(&w->rng, 500)) {
        follow_up(w, SIM_FAULT_RESET, 2 * (uint64_t)w->swarm.election_us);
        return;
    }
    for (int i = 0; i < 12; i++)
        follow_up(w, SIM_FAULT_REBOOT, 4 * (uint64_t)w->swarm.election_us);
}

static void notice_loss(struct sim_world *w, struct sim_slot *s, const struct sim_slot *peer)
{
    sim_world_schedule(w, sim_below(&w->rng, 1000),
                       (struct sim_event){.kind = SIM_LOST,
                                          .slot = s->index,
                                          .life = s->life,
                                          .boot = s->boots,
                                          .peer = peer->node.id});
}

static void reset_connections(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (!leader)
        return;
    isolate(w, leader->index, CUT_BOTH, 2 * (uint64_t)w->swarm.election_us);
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        if (i != leader->index && w->slots[i].node.up)
            notice_loss(w, &w->slots[i], leader);
    w->hot_until_us = w->now_us + 2 * (uint64_t)w->swarm.lease_us;
}

static void reboot_others(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    for (uint32_t i = 0; i < w->swarm.slots && leader; i++) {
        struct sim_slot *s = &w->slots[i];
        if (s == leader || i == w->deaf || !s->node.up)
            continue;
        sim_slot_crash(w, s);
        sim_slot_boot(w, s);
    }
    w->hot_until_us = w->now_us + 2 * (uint64_t)w->swarm.lease_us;
}

/* ---- What a follower's lease must survive (core/grant.c) ---- */

/* Or any slot, if there is none. */
static struct sim_slot *some_holder(struct sim_world *w)
{
    struct sim_slot *s = some_slot(w);
    for (uint32_t i = 0; i < w->swarm.slots && !sim_holds_lease(w, s); i++)
        s = &w->slots[(s->index + 1) % w->swarm.slots];
    return s;
}

/* The others elect as soon as they may, while the leader goes on answering the holder. */
static void secede(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w), *holder = some_holder(w);
    for (uint32_t i = 0; leader && i < w->swarm.slots; i++) {
        if (i == leader->index || i == holder->index)
            continue;
        cut_link(w, leader->index, i, CUT_BOTH, w->swarm.election_us);
        cut_link(w, holder->index, i, CUT_BOTH, w->swarm.election_us);
        notice_loss(w, &w->slots[i], leader);
    }
}

/* Writes follow at once, to commit as early as the leader lets them. */
static void cut_holder(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w), *s = some_holder(w);
    if (!leader || s == leader)
        return;
    cut_link(w, leader->index, s->index, CUT_BOTH, sim_between(&w->rng, 1, w->swarm.election_us));
    notice_loss(w, leader, s);
    sim_client_propose(w, leader, 1);
}

static void restart_leader(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (!leader)
        return;
    isolate(w, leader->index, CUT_OUT_OF, sim_below(&w->rng, w->swarm.lease_us));
    sim_slot_crash(w, leader);
    sim_slot_boot(w, leader);
}

/* What any node answers to a message of an older term. */
static void tell_term(struct sim_world *w, const struct sim_slot *from, struct sim_slot *to,
                      uint64_t term)
{
    const struct sim_packet packet = {.msg = {.kind = RAFT_MSG_HEARTBEAT_REPLY,
                                              .from = from->node.id,
                                              .to = to->node.id,
                                              .term = term}};
    sim_slot_enter(w, to);
    sim_node_deliver(&to->node, &packet);
    sim_slot_leave(w, to);
}

/* From `s` on, a follower with a vote and the leader's whole log; or `s`, if there is none. */
static struct sim_slot *some_rival(struct sim_world *w, const struct sim_slot *leader,
                                   struct sim_slot *s)
{
    const struct raft_config *config = raft_config(leader->node.core, NULL);
    for (uint32_t i = 0; i < w->swarm.slots; i++) {
        struct sim_slot *rival = &w->slots[(s->index + i) % w->swarm.slots];
        const struct raft_member *m = raft_config_find(config, rival->node.id);
        if (rival != leader && m && m->voter && rival->node.log.last == leader->node.log.last)
            return rival;
    }
    return s;
}

/* As after an election that it began and nobody else heard of. It returns just before its next. */
static void outbid(struct sim_world *w, struct sim_slot *s)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (leader)
        s = some_rival(w, leader, s);
    if (!leader || s == leader || !s->node.up || s->paused_until_us > w->now_us || s->term == 0 ||
        w->now_us < w->reads_until_us)
        return;
    tell_term(w, leader, s, s->term + 1);
    uint64_t in_us = s->wake_at_us - sim_slot_now(w, s);
    in_us = in_us * 1000000 / (uint64_t)(1000000 + s->drift_ppm);
    in_us -= sim_below(&w->rng, in_us / 100 + 1);
    isolate(w, s->index, CUT_BOTH, in_us);
    w->deaf = s->index;
    w->reads_until_us = w->now_us + in_us; /* or its log would be too old to win */
    sim_world_schedule(w, in_us,
                       (struct sim_event){.kind = SIM_NEMESIS, .fault = SIM_FAULT_DEPOSE});
}

static void depose(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w), *s = &w->slots[w->deaf];
    if (leader && leader != s && s->term > leader->term)
        tell_term(w, s, leader, s->term);
}

/* ---- Members ---- */

void sim_change(struct sim_world *w, struct sim_slot *leader, enum raft_change_kind kind,
                const struct raft_member *member)
{
    struct raft_net_change c = {.kind = kind, .member = member->id, .promote = member->promote};
    memcpy(c.address, member->address, sizeof(c.address));
    memcpy(c.name, member->name, sizeof(c.name));
    raft_driver_change(sim_slot_enter(w, leader), &c);
    sim_slot_leave(w, leader);
}

/* A change that the core has to bear, though the driver would not think of it. False: refused. */
static bool force_change(struct sim_world *w, struct sim_slot *leader, struct raft_change change)
{
    sim_slot_enter(w, leader);
    sim_node_step(&leader->node, &(struct raft_event){.kind = RAFT_CHANGE, .change = change}, NULL);
    bool accepted = leader->node.out->refusal == RAFT_ACCEPTED;
    sim_slot_leave(w, leader);
    return accepted;
}

/* Whether the configuration without this voter would still have a majority with disks. */
static bool can_spare(const struct sim_world *w, const struct raft_config *config, raft_id id)
{
    struct raft_config rest = *config;
    for (uint32_t i = 0; i < rest.count; i++) {
        rest.members[i].voter &= rest.members[i].id != id;
        rest.members[i].voter_out = false;
    }
    struct lasting lasting = {.world = w};
    return sim_is_quorum(&rest, keeps_its_disk, &lasting);
}

static void raise_level(struct sim_world *w, struct sim_slot *leader, uint32_t level)
{
    if (level <= LEVEL_HIGHEST && sim_chance(&w->rng, 500))
        leader->node.peer_level = level; /* its driver notices */
    else
        force_change(w, leader, (struct raft_change){.kind = RAFT_CHANGE_LEVEL, .level = level});
}

static void ask_to_join(struct sim_world *w, struct sim_slot *leader, const struct raft_member *m)
{
    const struct raft_net_callbacks *net = &leader->node.net_seam.callbacks;
    struct raft_net_join join = {.id = m->id, .voter = m->promote};
    struct raft_net_join_reply reply;
    memcpy(join.name, m->name, sizeof(join.name));
    memcpy(join.address, m->address, sizeof(join.address));
    sim_slot_enter(w, leader);
    net->on_join(net->ctx, &join, &reply);
    sim_slot_leave(w, leader);
}

static void change_member(struct sim_world *w, struct sim_slot *leader,
                          const struct raft_config *config)
{
    struct raft_member m = config->members[sim_below(&w->rng, config->count)];
    for (uint32_t i = 0; i < config->count; i++)
        if (sim_id_is_wiped(w, config->members[i].id) && sim_chance(&w->rng, 500))
            m = config->members[i];
    bool wiped = sim_id_is_wiped(w, m.id);
    uint64_t dice = sim_below(&w->rng, 10);
    if ((wiped || dice < 4) && can_spare(w, config, m.id)) {
        sim_change(w, leader, RAFT_CHANGE_REMOVE, &m);
    } else if (dice < 6 && !wiped) {
        sim_change(w, leader, RAFT_CHANGE_PROMOTE, &m);
    } else if (dice < 8 && can_spare(w, config, m.id)) {
        sim_change(w, leader, RAFT_CHANGE_DEMOTE, &m);
    } else if (dice == 9) {
        raise_level(w, leader, config->level + 1);
    } else {
        m.address[0] = (char)('1' + sim_below(&w->rng, 9));
        sim_change(w, leader, RAFT_CHANGE_ADDRESS, &m);
    }
}

/* A wiped machine comes back under its name, again perhaps, or is a new one. */
static void come_in(struct sim_world *w, struct sim_slot *leader, const struct raft_config *config,
                    const struct sim_slot *s)
{
    struct raft_member m = sim_world_member(s);
    const struct raft_member *was = raft_config_find_name(config, m.name);
    for (uint32_t i = 0; i < config->count; i++)
        if (config->members[i].id % 10 == s->node.id % 10 && sim_chance(&w->rng, 500))
            was = &config->members[i];
    m.promote = sim_chance(&w->rng, 700);
    if (sim_chance(&w->rng, 300))
        ask_to_join(w, leader, &m);
    else
        force_change(w, leader,
                     (struct raft_change){.kind = was ? RAFT_CHANGE_REPLACE : RAFT_CHANGE_ADD,
                                          .member = m,
                                          .replaces = was ? was->id : 0});
}

static void change_members(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (!leader)
        return;
    const struct raft_config *config = raft_config(leader->node.core, &(uint64_t){0});
    struct sim_slot *s = some_slot(w);
    if (!raft_config_find(config, s->node.id))
        come_in(w, leader, config, s);
    else
        change_member(w, leader, config);
}

/* Its command stands where its successor's no-op will, and clients append nothing in between. */
static void strand(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    uint64_t for_us = 3 * (uint64_t)w->swarm.election_us;
    if (!leader || w->now_us < w->reads_until_us)
        return;
    isolate(w, leader->index, CUT_BOTH, for_us);
    w->reads_until_us = w->now_us + for_us;
    w->stranded_term = leader->term;
    sim_client_propose(w, leader, 1);
    change_member(w, leader, raft_config(leader->node.core, NULL));
    follow_up(w, SIM_FAULT_OVERRULE, w->swarm.election_us);
}

static void overrule(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (leader && leader->term > w->stranded_term && leader->commit == leader->node.log.last)
        change_member(w, leader, raft_config(leader->node.core, NULL));
    else if (w->now_us < w->reads_until_us)
        follow_up(w, SIM_FAULT_OVERRULE, w->swarm.election_us / 4);
}

static void transfer(struct sim_world *w)
{
    struct sim_slot *leader = sim_some_leader(w);
    if (!leader)
        return;
    raft_id to = some_slot(w)->node.id;
    raft_driver_transfer(sim_slot_enter(w, leader), to);
    sim_slot_leave(w, leader);
    if (sim_chance(&w->rng, 300))
        follow_up(w, SIM_FAULT_RESET, 2 * w->swarm.net_us);
}

/* ---- Clean stops ---- */

static void give_notice(struct sim_world *w, struct sim_slot *leader, struct sim_slot *s)
{
    uint64_t before, after;
    raft_config(leader->node.core, &before);
    bool accepted = force_change(
        w, leader, (struct raft_change){.kind = RAFT_CHANGE_STOP, .member.id = s->node.id});
    const struct raft_config *config = raft_config(leader->node.core, &after);
    const struct raft_member *m = raft_config_find(config, s->node.id);
    /* The leader is never silent, so no swap in the same step can have taken its vote. */
    bool lent = !accepted && after != before && m && m->voter_out && m->promote;
    if (lent && s == leader && !config->remove_after_s && !sim_owners_are_majority(config))
        sim_world_fail(w, "9: the loan at %" PRIu64 " leaves the owners no majority", after);
    if (accepted)
        sim_fault_crash(w, s);
}

static void repeat_notices(struct sim_world *w)
{
    bool waiting = false;
    for (uint32_t i = 0; i < w->swarm.slots; i++) {
        struct sim_slot *s = &w->slots[i], *leader = sim_some_leader(w);
        if (leader && s->node.up && w->now_us < s->stop_until_us)
            give_notice(w, leader, s);
        if (!s->node.up)
            s->stop_until_us = 0;
        waiting |= w->now_us < s->stop_until_us;
    }
    if (waiting)
        follow_up(w, SIM_FAULT_NOTICE, w->swarm.heartbeat_us);
}

/* Sometimes with others, as when a site is shut down. */
static void stop_cleanly(struct sim_world *w, struct sim_slot *s)
{
    do {
        s->stop_until_us = w->now_us + 4 * (uint64_t)w->swarm.election_us;
        s = some_slot(w);
    } while (sim_chance(&w->rng, 500));
    repeat_notices(w);
}

/* ---- When ---- */

static void schedule(struct sim_world *w, enum sim_fault fault)
{
    sim_world_schedule(w, sim_between(&w->rng, 1, 2 * w->swarm.fault_us[fault]),
                       (struct sim_event){.kind = SIM_NEMESIS, .fault = fault});
}

void sim_faults_start(struct sim_world *w)
{
    for (int f = 0; f < SIM_FAULTS; f++)
        if (w->swarm.fault_us[f])
            schedule(w, (enum sim_fault)f);
}

void sim_fault_strike(struct sim_world *w, enum sim_fault fault)
{
    if (w->settling)
        return;
    struct sim_slot *s = some_slot(w);
    switch (fault) {
    case SIM_FAULT_CRASH:
        sim_fault_crash(w, s);
        break;
    case SIM_FAULT_BLACKOUT:
        for (uint32_t i = 0; i < w->swarm.slots; i++)
            sim_fault_crash(w, &w->slots[i]);
        break;
    case SIM_FAULT_WIPE:
        wipe(w, s);
        break;
    case SIM_FAULT_PARTITION:
        partition(w);
        break;
    case SIM_FAULT_FLAP:
        flap(w);
        break;
    case SIM_FAULT_PAUSE:
        sim_slot_wake(w, s);
        s->paused_until_us = w->now_us + some_time(w);
        break;
    case SIM_FAULT_FREEZE:
        freeze(w, s);
        break;
    case SIM_FAULT_CLOCK:
        jump_clock(w, s);
        break;
    case SIM_FAULT_STALL:
        stall_disk(w, s);
        break;
    case SIM_FAULT_LOST:
        lose_connection(w);
        break;
    case SIM_FAULT_CHANGE:
        change_members(w);
        break;
    case SIM_FAULT_TRANSFER:
        transfer(w);
        break;
    case SIM_FAULT_SNAPSHOT:
        if (sim_chance(&w->rng, 700))
            sim_snapshot_take(w, s);
        else if (s->node.up) /* it was needed a while ago */
            sim_snapshot_needed(w, s, s->applied + 1);
        break;
    case SIM_FAULT_DEAF:
        make_deaf(w);
        break;
    case SIM_FAULT_RESET:
        reset_connections(w);
        break;
    case SIM_FAULT_FULL:
        if (s->paused_until_us <= w->now_us)
            sim_process_fill(w, s, !s->full);
        break;
    case SIM_FAULT_ROLLBACK:
        sim_rollback(w, s);
        break;
    case SIM_FAULT_MOVE:
        sim_move(w);
        break;
    case SIM_FAULT_COPY:
        sim_copy(w, s);
        break;
    case SIM_FAULT_STRAND:
        strand(w);
        break;
    case SIM_FAULT_OVERRULE:
        overrule(w);
        break;
    case SIM_FAULT_REBOOT:
        reboot_others(w);
        break;
    case SIM_FAULT_CUT_HOLDER:
        cut_holder(w);
        break;
    case SIM_FAULT_SECEDE:
        secede(w);
        break;
    case SIM_FAULT_RESTART:
        restart_leader(w);
        break;
    case SIM_FAULT_OUTBID:
        outbid(w, s);
        break;
    case SIM_FAULT_DEPOSE:
        depose(w);
        break;
    case SIM_FAULT_STOP:
        stop_cleanly(w, s);
        break;
    case SIM_FAULT_NOTICE:
        repeat_notices(w);
        break;
    case SIM_FAULTS:
        break;
    }
    if (w->swarm.fault_us[fault])
        schedule(w, fault);
}
