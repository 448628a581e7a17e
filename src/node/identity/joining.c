/* SPDX-License-Identifier: MIT */
#include "node/identity/joining.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "base/thread.h"
#include "node/identity/belonging.h"
#include "node/identity/bootstrap.h"
#include "node/node_state.h"

enum { FIRST_ANSWER_S = 3 };

/* What to do, unless a member has answered: then it has said that. */
static const char *how_to_join(bool heard)
{
    return heard ? ""
                 : ". Start a member there, or start this node with -join HOST:PORT of a running "
                   "member. If one does run there, read its log, and check its -addr and the "
                   "firewall";
}

void joining_init(struct joining *j)
{
    *j = (struct joining){.status = -1};
    pthread_mutex_init(&j->lock, NULL);
    pthread_cond_init(&j->answered, NULL);
}

void joining_close(struct joining *j)
{
    pthread_cond_destroy(&j->answered);
    pthread_mutex_destroy(&j->lock);
}

static bool is_refusal(int status)
{
    return status == RAFT_JOIN_NAME_TAKEN || status == RAFT_JOIN_REFUSED;
}

static void report(struct joining *j, const char *why, bool heard)
{
    if (report_is_due(&j->reported_us))
        report_warn("cannot join yet: %s; retrying%s", why, how_to_join(heard));
}

static void on_watch_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    struct joining *j = ctx;
    if (reply->status == RAFT_JOIN_OK)
        j->leader_answered = true;
    else if (reply->status == RAFT_JOIN_DROPPED)
        node_on_dropped(j->node);
}

/* Whether -join may name a member that has moved, and whose new address was never recorded. */
static bool may_have_moved(const struct raft_driver_status *status, const char *join)
{
    bool any_down = false;
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (strcmp(status->members[i].member.address, join) == 0)
            return false;
        any_down = any_down || !status->members[i].up;
    }
    return any_down;
}

static void note_other_cluster(struct joining *j, const struct raft_net_round *round)
{
    const char *at = "";
    for (uint32_t k = 0; k < round->count; k++) {
        const struct raft_net_answer *a = &round->answers[k];
        bool is_other = a->reply.cluster && a->reply.cluster != j->request.cluster;
        if (is_other && j->join && text_is_listed(a->listed, j->join, ",") &&
            (!*at || strcmp(a->at, at) < 0))
            at = a->at; /* the same one in whatever order DNS lists them */
    }
    if (*at && strcmp(at, j->other_cluster_at) != 0)
        report_warn("two clusters: the node at %s, which -join names, belongs to another one. If "
                    "they are meant to be one, keep one, and move the other's data directories "
                    "aside; otherwise correct -join",
                    at);
    pthread_mutex_lock(&j->lock);
    snprintf(j->other_cluster_at, sizeof(j->other_cluster_at), "%s", at);
    pthread_mutex_unlock(&j->lock);
}

static void on_watched(void *ctx, const struct raft_net_round *round)
{
    struct joining *j = ctx;
    struct raft_driver_status *status = raft_driver_status(j->driver);
    note_other_cluster(j, round);
    if (status->member_count > 1 && (j->leader_answered || !may_have_moved(status, j->join)))
        raft_net_join_stop(raft_driver_net(j->driver));
    memory_free(status);
}

static void watch(struct joining *j)
{
    const struct raft_net_asker asker = {
        .ctx = j, .on_reply = on_watch_reply, .on_round = on_watched, .watches = true};
    if (!j->join || strcmp(j->join, j->request.address) == 0)
        return;
    j->request.cluster = j->node->dir.identity.cluster;
    j->request.list = 0;
    j->leader_answered = false;
    raft_net_join_start(raft_driver_net(j->driver), j->join, &j->request, &asker);
}

/* `why` is NULL to keep the last reason. Returns whether this is the first answer. */
static bool note_answer(struct joining *j, enum raft_net_join_status status, const char *why,
                        bool heard)
{
    pthread_mutex_lock(&j->lock);
    bool first = j->status < 0;
    j->status = (int)status;
    if (why) {
        j->heard = heard;
        snprintf(j->why, sizeof(j->why), "%s", why);
    }
    pthread_cond_signal(&j->answered);
    pthread_mutex_unlock(&j->lock);
    if (why && status == RAFT_JOIN_RETRY)
        report(j, why, heard);
    return first;
}

static void on_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    struct joining *j = ctx;
    bool is_new = reply->newcomer.member.id != 0;
    bool is_own = reply->cluster && (!j->request.cluster || reply->cluster == j->request.cluster);
    if (is_own && !is_new)
        j->no_cluster = false;
    if (reply->status == RAFT_JOIN_REDIRECT)
        return;
    bool says_little = reply->status == RAFT_JOIN_RETRY && (is_new || j->no_cluster);
    bool first = note_answer(j, reply->status, says_little ? NULL : reply->why, is_own);
    if (is_refusal((int)reply->status) && j->outlives_refusal)
        report_error("cannot join: %s", reply->why);
    else if (is_refusal((int)reply->status) && !first)
        kill(getpid(), SIGTERM);
    else if (reply->status == RAFT_JOIN_DROPPED)
        node_on_dropped(j->node);
    else if (reply->status == RAFT_JOIN_OK && j->request.cluster)
        watch(j);
}

static void on_round(void *ctx, const struct raft_net_round *round)
{
    struct joining *j = ctx;
    char why[JOINING_REASON_BYTES] = "";
    if (j->request.cluster)
        note_other_cluster(j, round);
    j->no_cluster =
        bootstrap_note_round(j->node, round, &(struct text){.out = why, .bytes = sizeof(why)});
    if (j->no_cluster)
        note_answer(j, RAFT_JOIN_RETRY, why, true);
}

/* The addresses under which the cluster may be found: -join, the peers on file, the log's members.
 */
static void known_addresses(const struct raft_driver_status *status, raft_id self, const char *join,
                            const char *peers, char *out, size_t out_bytes)
{
    struct text t = {.out = out, .bytes = out_bytes};
    text_add(&t, "%s", join ? join : "");
    if (*peers)
        text_add(&t, "%s%s", t.used ? "," : "", peers);
    for (uint32_t i = 0; i < status->member_count; i++)
        if (status->members[i].member.id != self)
            text_add(&t, "%s%s", t.used ? "," : "", status->members[i].member.address);
}

/*
 * A configuration that is not known to be committed may yet be replaced by one without this node:
 * then it has to ask on. A member that asks is told at once that it is one. A sole member, as after
 * --recover, commits its configuration alone.
 */
static bool on_file(const struct raft_driver_status *status, const struct raft_net_identity *self)
{
    bool is_final = status->config_committed || status->member_count == 1;
    for (uint32_t i = 0; is_final && i < status->member_count; i++) {
        const struct raft_member *m = &status->members[i].member;
        if (m->id == self->id && strcmp(m->address, self->address) == 0)
            return true;
    }
    return false;
}

void joining_note_members(struct joining *j, uint32_t member_count)
{
    const struct node *n = j->node;
    if (n && n->phase == NODE_RUNNING && n->dir.state == DATADIR_MEMBER && member_count == 1 &&
        !raft_net_is_asking(raft_driver_net(j->driver)))
        watch(j);
}

bool joining_start(struct joining *j, struct node *n, bool in_place)
{
    struct raft_driver *driver = n->driver;
    const struct datadir *dir = &n->dir;
    const char *join = n->options->join;
    const struct raft_net_identity *self = &dir->identity;
    char addresses[4 * RAFT_MAX_MEMBERS * RAFT_ADDRESS_BYTES];
    struct raft_driver_status *status = raft_driver_status(driver);
    known_addresses(status, self->id, join, dir->peers, addresses, sizeof(addresses));
    bool known = on_file(status, self), lost = status->member_count == 0 && addresses[0] == '\0';
    memory_free(status);
    if (lost) {
        snprintf(j->why, sizeof(j->why),
                 "no member is known: start this node with -join HOST:PORT of a running member");
        report_warn("cannot join: %s", j->why);
    }
    j->node = n;
    j->driver = driver;
    j->join = join;
    j->outlives_refusal = in_place;
    j->request = (struct raft_net_join){.id = self->id,
                                        .voter = !n->options->nonvoter,
                                        .list = bootstrap_start(n),
                                        .voter_limit = n->options->voter_limit};
    if (dir->state == DATADIR_MEMBER)
        j->request.cluster = self->cluster;
    memcpy(j->request.name, self->name, sizeof(j->request.name));
    memcpy(j->request.address, self->address, sizeof(j->request.address));
    if (known)
        watch(j);
    if (known || addresses[0] == '\0')
        return false;
    j->heard = j->no_cluster = n->options->bootstrap && j->request.list;
    if (j->no_cluster)
        snprintf(j->why, sizeof(j->why), "waiting to bootstrap the cluster: no answers yet");
    const struct raft_net_asker asker = {
        .ctx = j, .on_reply = on_reply, .on_round = on_round, .is_new = !j->request.cluster};
    raft_net_join_start(raft_driver_net(driver), addresses, &j->request, &asker);
    return true;
}

void joining_why(struct joining *j, char out[JOINING_WHY_BYTES])
{
    pthread_mutex_lock(&j->lock);
    if (j->status == RAFT_JOIN_RETRY && j->why[0])
        snprintf(out, JOINING_WHY_BYTES, "%s; retrying%s", j->why, how_to_join(j->heard));
    else
        snprintf(out, JOINING_WHY_BYTES, "%s", j->why[0] ? j->why : "waiting to be admitted");
    pthread_mutex_unlock(&j->lock);
}

void joining_other_cluster(struct joining *j, char out[RAFT_ADDRESS_BYTES])
{
    pthread_mutex_lock(&j->lock);
    memcpy(out, j->other_cluster_at, RAFT_ADDRESS_BYTES);
    pthread_mutex_unlock(&j->lock);
}

void joining_await_answer(struct joining *j)
{
    uint64_t until_us = clock_mono_us() + FIRST_ANSWER_S * 1000000u;
    pthread_mutex_lock(&j->lock);
    while (j->status < 0)
        if (!thread_wait_until(&j->answered, &j->lock, until_us))
            break;
    if (j->status < 0)
        j->status = RAFT_JOIN_RETRY; /* from now on nobody waits */
    pthread_mutex_unlock(&j->lock);
}

int joining_check_refusal(struct joining *j, char why[RAFT_DRIVER_WHY_BYTES])
{
    pthread_mutex_lock(&j->lock);
    bool refused = is_refusal(j->status);
    if (refused)
        snprintf(why, RAFT_DRIVER_WHY_BYTES, "cannot join: %.*s", RAFT_NET_WHY_BYTES, j->why);
    pthread_mutex_unlock(&j->lock);
    return refused ? -EEXIST : 0;
}
