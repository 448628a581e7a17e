/* SPDX-License-Identifier: MIT */
/*
 * admission.c - who joins, and who has left.
 *
 * A node names itself and its address, again and again until it is a member. It is told apart from
 * others by its incarnation: another incarnation under a member's name is either a second node with
 * a name that is taken, or the same node whose data directory was lost. The address tells, or the
 * node itself, which may still know whom it follows. The lost one's place is taken in one step.
 *
 * A member that was dropped for its silence (core/standby.c) is told so, and asks again under a new
 * incarnation, which names the old one (node/repair/returning.h).
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "raft/driver/driver_state.h"

static bool in_contact(struct raft_driver *d, const struct raft_member *m)
{
    if (m->id == d->identity.id)
        return true;
    struct raft_peer_status status = raft_peer_status(d->core, m->id, clock_boot_us());
    return raft_net_is_up(d->net, m->id) && status.contact_us < 2 * RAFT_DRIVER_ELECTION_US;
}

/* A member of that name that answers; while one is being replaced, two have it. */
static const struct raft_member *answering(struct raft_driver *d, const struct raft_config *config,
                                           const char *name)
{
    for (uint32_t i = 0; i < config->count; i++)
        if (strcmp(config->members[i].name, name) == 0 && in_contact(d, &config->members[i]))
            return &config->members[i];
    return NULL;
}

static enum raft_net_join_status change_members(struct raft_driver *d, enum raft_change_kind kind,
                                                const struct raft_member *member, raft_id replaces,
                                                struct raft_net_join_reply *reply)
{
    struct raft_event event = {.kind = RAFT_CHANGE,
                               .change = {.kind = kind, .member = *member, .replaces = replaces}};
    raft_driver_step(d, &event);
    const struct raft_config *config = raft_config(d->core, NULL);
    switch (d->out->refusal) {
    case RAFT_ACCEPTED:
        return RAFT_JOIN_PENDING;
    case RAFT_INVALID:
        snprintf(reply->why, sizeof(reply->why), "the cluster is full (%d members)",
                 RAFT_MAX_MEMBERS);
        /* A silent member may soon be dropped for it. */
        return config->remove_after_s && config->count == RAFT_MAX_MEMBERS ? RAFT_JOIN_RETRY
                                                                           : RAFT_JOIN_REFUSED;
    default:
        snprintf(reply->why, sizeof(reply->why), "the leader is busy with another change");
        return RAFT_JOIN_RETRY;
    }
}

/* It was a member, and a leader knows all configurations that were committed. */
static enum raft_net_join_status refuse_removed(const struct raft_net_join *join,
                                                struct raft_net_join_reply *reply)
{
    snprintf(reply->why, sizeof(reply->why),
             "%s was removed from its cluster: to rejoin, start it with an empty -data directory "
             "and -join",
             join->name);
    return RAFT_JOIN_REFUSED;
}

static enum raft_net_join_status refuse_name(const struct raft_member *taker,
                                             struct raft_net_join_reply *reply)
{
    snprintf(reply->why, sizeof(reply->why),
             "the name %s is taken by the member at %s: choose another -id", taker->name,
             taker->address);
    return RAFT_JOIN_NAME_TAKEN;
}

/*
 * It never takes a member's place: the name may have gone to another machine, which is only down.
 * But a silent holder may be its own earlier attempt, so it waits for one that will be dropped.
 */
static enum raft_net_join_status readmit(struct raft_driver *d, const struct raft_config *config,
                                         const struct raft_member *wanted,
                                         struct raft_net_join_reply *reply)
{
    const struct raft_member *holder = raft_config_find_name(config, wanted->name);
    if (!holder)
        return change_members(d, RAFT_CHANGE_ADD, wanted, 0, reply);
    if (holder->voter || !config->remove_after_s || answering(d, config, wanted->name))
        return refuse_name(holder, reply);
    snprintf(reply->why, sizeof(reply->why), "a member that is down still has the name %s",
             wanted->name);
    return RAFT_JOIN_RETRY;
}

/* A node whose incarnation is no member's. */
static enum raft_net_join_status admit_new(struct raft_driver *d, const struct raft_config *config,
                                           const struct raft_net_join *join,
                                           struct raft_net_join_reply *reply)
{
    struct raft_member wanted = {.id = join->id, .promote = join->voter};
    memcpy(wanted.name, join->name, sizeof(wanted.name));
    memcpy(wanted.address, join->address, sizeof(wanted.address));
    const struct raft_member *holder = raft_config_find(config, join->replaces);
    const struct raft_dropped *dropped = raft_config_find_dropped(config, join->replaces);
    if (!holder && dropped) {
        wanted.promote = wanted.promote && dropped->promote; /* a demotion outlasts it */
        return readmit(d, config, &wanted, reply);
    }
    if (!holder)
        holder = raft_config_find_name(config, join->name);
    if (!holder && join->replaces)
        return refuse_removed(join, reply);
    if (!holder)
        return change_members(d, RAFT_CHANGE_ADD, &wanted, 0, reply);
    /* Who asks from the holder's own address listens there, or is its successor: it is gone. */
    bool gone = strcmp(holder->address, join->address) == 0 || holder->id == join->replaces;
    const struct raft_member *taker = gone ? NULL : answering(d, config, join->name);
    if (taker)
        return refuse_name(taker, reply);
    return change_members(d, RAFT_CHANGE_REPLACE, &wanted, holder->id, reply);
}

/*
 * A node that has just been let in may be removed before it hears of either. It asks on then, as
 * one that is new; without this it would be a member again.
 */
static bool has_left(const struct raft_driver *d, raft_id id)
{
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++)
        if (d->former.left[i] == id)
            return true;
    return false;
}

void raft_driver_note_former(struct raft_driver *d, const struct raft_config *config)
{
    struct former_members *former = &d->former;
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++)
        if (former->committed[i] && !raft_config_find(config, former->committed[i]))
            former->left[former->next++ % RAFT_MAX_MEMBERS] = former->committed[i];
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++)
        former->committed[i] = i < config->count ? config->members[i].id : 0;
}

/* A cluster without a limit would promote a new node before that node could ask for its own. */
static bool set_voter_limit(struct raft_driver *d, uint8_t limit)
{
    if (limit == 0)
        return false;
    raft_driver_step(
        d, &(struct raft_event){.kind = RAFT_CHANGE,
                                .change = {.kind = RAFT_CHANGE_VOTER_LIMIT, .voter_limit = limit}});
    return d->out->refusal == RAFT_ACCEPTED;
}

/*
 * Joining is idempotent by name and incarnation: a node repeats it until it is a member at its
 * address. A member that has moved is filed there once this node has reached it there.
 */
static enum raft_net_join_status admit(struct raft_driver *d, const struct raft_net_join *join,
                                       struct raft_net_join_reply *reply)
{
    uint64_t index = 0;
    const struct raft_config *config = raft_config(d->core, &index);
    const struct raft_member *known = raft_config_find(config, join->id);
    bool dropped = raft_driver_is_dropped(d, join->id);
    bool was_member = (join->cluster && !join->replaces) || has_left(d, join->id) || dropped;
    if (!known && was_member && index > raft_commit_index(d->core))
        return RAFT_JOIN_RETRY; /* its removal may not come to pass */
    if (!known && dropped) {
        snprintf(reply->why, sizeof(reply->why), "%s was removed for its silence", join->name);
        return RAFT_JOIN_DROPPED;
    }
    if (!known && was_member)
        return refuse_removed(join, reply);
    if (!known && !config->voter_limit && set_voter_limit(d, join->voter_limit))
        return RAFT_JOIN_PENDING;
    if (!known)
        return admit_new(d, config, join, reply);
    if (strcmp(known->address, join->address) == 0 && index <= raft_commit_index(d->core))
        return RAFT_JOIN_OK;
    return RAFT_JOIN_PENDING;
}

/* The joiner shows this until it is a member. Refusals replace it. */
static void describe_wait(const struct raft_driver *d, const struct raft_net_join *join,
                          struct raft_net_join_reply *reply)
{
    if (raft_net_is_up(d->net, join->id))
        snprintf(reply->why, sizeof(reply->why), "it is catching up with the leader");
    else
        snprintf(reply->why, sizeof(reply->why),
                 "waiting for the leader to connect to %s. If this lasts, check the firewall, "
                 "and -advertise",
                 join->address);
}

void raft_driver_on_join(void *ctx, const struct raft_net_join *join,
                         struct raft_net_join_reply *reply)
{
    struct raft_driver *d = ctx;
    *reply = (struct raft_net_join_reply){.status = RAFT_JOIN_RETRY};
    snprintf(reply->why, sizeof(reply->why),
             "the cluster has no leader: a majority of its members has to run");
    if (!d->core || d->closing)
        return;
    reply->cluster = d->identity.cluster;
    if (join->list)
        d->callbacks.newcomer(d->callbacks.ctx, &reply->newcomer);
    struct member_heard *lost = join->replaces ? raft_driver_heard(d, join->replaces) : NULL;
    if (lost)
        lost->lost_data = true;
    raft_id leader = raft_leader(d->core);
    const struct raft_member *m = raft_config_find(raft_config(d->core, NULL), leader);
    if (d->joins_belong_at[0]) {
        reply->status = RAFT_JOIN_REFUSED;
        snprintf(reply->why, sizeof(reply->why),
                 "%s bootstrapped a cluster of its own by mistake: join %s instead",
                 d->identity.name, d->joins_belong_at);
    } else if (leader == d->identity.id) {
        describe_wait(d, join, reply);
        reply->status = admit(d, join, reply);
    } else if (leader && m) {
        reply->status = RAFT_JOIN_REDIRECT;
        memcpy(reply->leader_address, m->address, sizeof(m->address));
    }
}

void raft_driver_admit_nobody(struct raft_driver *d, const char *instead)
{
    snprintf(d->joins_belong_at, sizeof(d->joins_belong_at), "%s", instead);
}

/* ---- Members that change ---- */

/* Where the member is, if that is not where the configuration has it; else NULL. */
static const char *moved_to(const struct raft_driver *d, const struct raft_member *m)
{
    const char *at =
        m->id == d->identity.id ? d->identity.address : raft_net_reached_at(d->net, m->id);
    return at && strcmp(at, m->address) != 0 ? at : NULL;
}

void raft_driver_set_address(struct raft_driver *d, const char *address)
{
    snprintf(d->identity.address, sizeof(d->identity.address), "%s", address);
}

void raft_driver_file_addresses(struct raft_driver *d)
{
    const struct raft_config *config = raft_config(d->core, NULL);
    if (raft_role(d->core) != RAFT_LEADER)
        return;
    for (uint32_t i = 0; i < config->count; i++) {
        const char *at = moved_to(d, &config->members[i]);
        if (!at)
            continue;
        struct raft_event event = {
            .kind = RAFT_CHANGE,
            .change = {.kind = RAFT_CHANGE_ADDRESS, .member = {.id = config->members[i].id}}};
        snprintf(event.change.member.address, sizeof(event.change.member.address), "%s", at);
        raft_driver_step(d, &event);
        return; /* one change at a time; the next turn looks again */
    }
}

enum raft_refusal raft_driver_change_here(struct raft_driver *d, const struct raft_net_change *c)
{
    struct raft_event event = {.kind = RAFT_CHANGE,
                               .change = {.kind = c->kind,
                                          .member = {.id = c->member, .promote = c->promote},
                                          .voter_limit = c->voter_limit,
                                          .remove_after_s = c->remove_after_s}};
    memcpy(event.change.member.address, c->address, sizeof(c->address));
    memcpy(event.change.member.name, c->name, sizeof(c->name));
    raft_driver_step(d, &event);
    return d->out->refusal;
}

void raft_driver_on_change(void *ctx, raft_id from, const struct raft_net_change *c)
{
    struct raft_driver *d = ctx;
    if (!d->core || d->closing)
        return;
    raft_net_change_reply(d->net, from, c->seq, raft_driver_change_here(d, c));
}

bool raft_driver_change(struct raft_driver *d, const struct raft_net_change *c)
{
    raft_id leader = raft_leader(d->core);
    if (leader != d->identity.id)
        return leader && raft_net_change(d->net, leader, c);
    d->callbacks.change_done(d->callbacks.ctx, c->seq, raft_driver_change_here(d, c));
    return true;
}

/*
 * Configurations are committed one after the other, and an incarnation that left never comes back:
 * who was a member once and is none of a later one was removed. Who never was (config_index 0) is
 * new, and this node may just not have heard of it.
 */
bool raft_driver_is_removed(void *ctx, raft_id from, uint64_t config_index)
{
    struct raft_driver *d = ctx;
    uint64_t index = 0;
    if (!d->core || config_index == 0)
        return false;
    const struct raft_config *config = raft_config(d->core, &index);
    return index > config_index && index <= raft_commit_index(d->core) &&
           !raft_config_find(config, from);
}

bool raft_driver_is_dropped(void *ctx, raft_id from)
{
    struct raft_driver *d = ctx;
    return raft_config_find_dropped(raft_config(d->core, NULL), from) != NULL;
}

/* ---- This node's own way into a cluster ---- */

bool raft_driver_is_new(const struct raft_driver *d)
{
    return raft_last_index(d->core) == 0;
}

void raft_driver_bootstrap(struct raft_driver *d, const struct raft_config *learners)
{
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_BOOTSTRAP, .bootstrap = learners});
}

void raft_driver_set_cluster(struct raft_driver *d, uint64_t cluster)
{
    d->identity.cluster = cluster;
    raft_net_set_cluster(d->net, cluster);
}
