/* SPDX-License-Identifier: MIT */
#include "node/identity/bootstrap.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/level.h"
#include "base/memory.h"
#include "base/report.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"

enum {
    STEADY_US = 2 * RAFT_NET_REDIAL_MS * 1000,
    CLAIM_US = 10 * 1000 * 1000, /* a claim is forgotten once its cluster has stopped dialling */
};

/* ---- This node's answer ---- */

/* A directory that was quarantined has an empty log too, but it still lists its peers. */
static bool is_empty(struct node *n)
{
    return n->options->join && n->dir.state == DATADIR_JOINING && n->dir.peers[0] == '\0' &&
           raft_driver_is_new(n->driver);
}

static uint32_t list_hash(const struct node *n)
{
    uint32_t hash = crc32c(0, n->options->join, strlen(n->options->join));
    return hash ? hash : 1;
}

static bool is_claimed(const struct bootstrap *b)
{
    return b->claimed_us && clock_mono_us() < b->claimed_us + CLAIM_US;
}

uint32_t bootstrap_question(struct node *n)
{
    return is_empty(n) ? list_hash(n) : 0;
}

void bootstrap_answer(void *ctx, struct raft_net_newcomer *self)
{
    struct node *n = ctx;
    if (!is_empty(n))
        return;
    *self = (struct raft_net_newcomer){
        .member = {.id = n->dir.identity.id, .promote = !n->options->nonvoter},
        .list = list_hash(n),
        .first = n->identity->bootstrap.answers[0].reply.newcomer.member.id,
        .level = LEVEL_HIGHEST,
        .bootstraps = n->options->bootstrap,
        .claimed = is_claimed(&n->identity->bootstrap)};
    memcpy(self->member.name, n->dir.identity.name, sizeof(self->member.name));
    memcpy(self->member.address, n->options->advertise, sizeof(self->member.address));
}

void bootstrap_note_claim(struct node *n, const char *address)
{
    snprintf(n->identity->bootstrap.claimed_at, sizeof(n->identity->bootstrap.claimed_at), "%s",
             address);
    n->identity->bootstrap.claimed_us = clock_mono_us();
}

/* ---- The answers of all ---- */

/* Why answer k prevents a new cluster, to follow its address; NULL: it does not. */
static const char *obstacle(const struct node *n, uint32_t k)
{
    const struct bootstrap_answer *answers = n->identity->bootstrap.answers;
    const struct raft_net_newcomer *c = &answers[k].reply.newcomer;
    const struct raft_net_newcomer *first = &answers[0].reply.newcomer;
    uint64_t cluster = answers[k].reply.cluster;
    if (answers[k].at_us == 0)
        return "has not answered yet";
    if (c->member.id == 0)
        return "does not confirm an empty directory: it is starting, being repaired, or runs an "
               "earlier release";
    if (c->list != list_hash(n))
        return "has another -join list: give every node the same addresses in the same order";
    if (c->claimed || (cluster && cluster != first->member.id))
        return "is known to an existing cluster: start that cluster's members or, if they are "
               "lost, restart that node with an empty data directory";
    if (!n->options->bootstrap)
        return NULL;
    if (!c->bootstraps)
        return "runs without -bootstrap";
    if (k == 0 && !c->member.promote)
        return "is first in the list, and must not run with -nonvoter";
    for (uint32_t i = 0; i < k; i++) {
        const struct raft_member *other = &answers[i].reply.newcomer.member;
        if (other->id != c->member.id && strcmp(other->name, c->member.name) == 0)
            return "has the same name as another node: give each its own -id";
    }
    if (first->member.id && c->first != first->member.id)
        return "has not reached the same node at the first address yet";
    return NULL;
}

/* Describes the obstacles, and returns the number of addresses; 0 if there are obstacles. */
static uint32_t check_answers(const struct node *n, struct text *t)
{
    uint32_t k = 0, found = 0;
    for (const char *at = n->options->join; *at; k++) {
        int bytes = (int)strcspn(at, ",");
        if (k == RAFT_MAX_MEMBERS)
            return 0; /* only without -bootstrap */
        const struct raft_net_join_reply *reply = &n->identity->bootstrap.answers[k].reply;
        const char *what = obstacle(n, k);
        if (reply->unreachable)
            text_add(t, "%s%s", found++ ? "; " : "", reply->why);
        else if (what)
            text_add(t, "%s%.*s %s", found++ ? "; " : "", bytes, at, what);
        at += bytes + (at[bytes] == ',');
    }
    return found ? 0 : k;
}

static bool has_found_member(const struct bootstrap *b)
{
    for (uint32_t k = 0; k < RAFT_MAX_MEMBERS; k++)
        if (b->answers[k].reply.cluster && b->answers[k].reply.newcomer.member.id == 0)
            return true;
    return false;
}

static bool is_steady(const struct bootstrap *b, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t k = 0; k < count; k++)
            if (b->answers[i].at_us < b->answers[k].since_us + STEADY_US)
                return false;
    return true;
}

/* ---- The new cluster ---- */

static void start_cluster(struct node *n, uint32_t count, struct text *why)
{
    if (!node_adopt_cluster(n, n->dir.identity.id)) {
        text_add(why, "%s/identity cannot be written: check the disk", n->dir.path);
        return;
    }
    struct raft_config *config = memory_zalloc(sizeof(*config));
    config->level = LEVEL_HIGHEST;
    config->voter_limit = n->options->voter_limit;
    for (uint32_t k = 0; k < count; k++) {
        const struct raft_net_newcomer *c = &n->identity->bootstrap.answers[k].reply.newcomer;
        if (!raft_config_find(config, c->member.id))
            config->members[config->count++] = c->member;
        if (c->level >= LEVEL_VOTER_LIMIT && c->level < config->level)
            config->level = c->level;
    }
    report_info("all addresses of -join are empty: bootstrapping a cluster of %u", config->count);
    raft_driver_bootstrap(n->driver, config);
    text_add(why, "electing the first leader");
    memory_free(config);
}

static void record(struct bootstrap *b, const struct raft_net_join_reply *reply)
{
    if (reply->redirected || reply->asked >= RAFT_MAX_MEMBERS)
        return;
    struct bootstrap_answer *a = &b->answers[reply->asked];
    a->at_us = clock_mono_us();
    if (a->reply.newcomer.member.id != reply->newcomer.member.id)
        a->since_us = a->at_us;
    a->reply = *reply;
}

bool bootstrap_note_reply(struct node *n, const struct raft_net_join_reply *reply, struct text *why)
{
    struct bootstrap *b = &n->identity->bootstrap;
    if (!is_empty(n))
        return false;
    record(b, reply);
    if (has_found_member(b))
        return false;
    if (!n->options->bootstrap) {
        if (check_answers(n, why) == 0)
            return false;
        why->used = 0;
        text_add(why, "every address of -join is a new node, so there is no cluster to join. To "
                      "create one, start them all with -bootstrap, or the first without -join");
        return true;
    }
    if (is_claimed(b)) {
        text_add(why,
                 "the cluster of %s has a member with this node's name: add that address to "
                 "-join to rejoin it",
                 b->claimed_at);
        return true;
    }
    text_add(why, "waiting to bootstrap the cluster: ");
    uint32_t count = check_answers(n, why);
    bool is_first = b->answers[0].reply.newcomer.member.id == n->dir.identity.id;
    uint64_t cluster = n->dir.identity.cluster; /* may be newer than this node's own answer */
    bool is_free = cluster == 0 || cluster == n->dir.identity.id;
    if (count && is_first && is_free && is_steady(b, count))
        start_cluster(n, count, why);
    else if (count)
        text_add(why, "all nodes are ready, and %.*s is about to create it",
                 (int)strcspn(n->options->join, ","), n->options->join);
    return true;
}
