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
#include "base/thread.h"
#include "node/identity/bootstrap.h"
#include "node/identity/returning.h"
#include "node/node_state.h"

enum { FIRST_ANSWER_S = 3 };

/* What to do, unless a member has answered: then it has said that. */
static const char *how_to_join(bool heard)
{
    return heard ? ""
                 : ". Start a member there, or start this node with -join HOST:PORT of a running "
                   "member";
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

static void check_dropped(void *ctx, const struct raft_net_join_reply *reply)
{
    struct joining *j = ctx;
    if (reply->status == RAFT_JOIN_DROPPED)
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

static void announce(struct joining *j)
{
    struct raft_driver_status *status = raft_driver_status(j->driver);
    j->announcing = j->join && may_have_moved(status, j->join);
    memory_free(status);
    if (j->announcing)
        raft_net_join_start(raft_driver_net(j->driver), j->join, &j->request, check_dropped, j);
}

static void on_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    struct joining *j = ctx;
    char why[JOINING_REASON_BYTES] = "";
    struct text t = {.out = why, .bytes = sizeof(why)};
    bool no_cluster = bootstrap_note_reply(j->node, reply, &t) && reply->status == RAFT_JOIN_RETRY;
    bool heard = no_cluster || reply->cluster != 0;
    if (reply->status == RAFT_JOIN_REDIRECT)
        return;
    if (!no_cluster)
        snprintf(why, sizeof(why), "%s", reply->why);
    pthread_mutex_lock(&j->lock);
    bool first = j->status < 0;
    j->status = (int)reply->status;
    j->heard = heard;
    memcpy(j->why, why, sizeof(j->why));
    pthread_cond_signal(&j->answered);
    pthread_mutex_unlock(&j->lock);
    check_dropped(j, reply);
    if (is_refusal((int)reply->status) && !first)
        kill(getpid(), SIGTERM);
    else if (reply->status == RAFT_JOIN_RETRY)
        report(j, why, heard);
    else if (reply->status == RAFT_JOIN_OK && j->request.cluster)
        announce(j);
}

/* The addresses under which the cluster may be found: -join, the peers on file, the log's members.
 */
static void known_addresses(const struct raft_driver_status *status, raft_id self, const char *join,
                            const char *peers, char *out, size_t out_bytes)
{
    size_t used = (size_t)snprintf(out, out_bytes, "%s", join ? join : "");
    if (*peers && used < out_bytes)
        used += (size_t)snprintf(out + used, out_bytes - used, "%s%s", used ? "," : "", peers);
    for (uint32_t i = 0; i < status->member_count && used < out_bytes; i++) {
        const struct raft_member *m = &status->members[i].member;
        if (m->id != self)
            used +=
                (size_t)snprintf(out + used, out_bytes - used, "%s%s", used ? "," : "", m->address);
    }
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

void joining_note_members(struct joining *j, const struct raft_driver_status *status)
{
    for (uint32_t i = 0; i < status->member_count; i++)
        if (!status->members[i].up)
            return;
    if (j->announcing)
        raft_net_join_stop(raft_driver_net(j->driver));
    j->announcing = false;
}

bool joining_start(struct joining *j, struct node *n)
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
    j->request = (struct raft_net_join){.id = self->id,
                                        .voter = !n->options->nonvoter,
                                        .list = bootstrap_question(n),
                                        .voter_limit = n->options->voter_limit};
    if (dir->state == DATADIR_MEMBER)
        j->request.cluster = self->cluster;
    memcpy(j->request.name, self->name, sizeof(j->request.name));
    memcpy(j->request.address, self->address, sizeof(j->request.address));
    if (known)
        announce(j);
    if (known || addresses[0] == '\0')
        return false;
    raft_net_join_start(raft_driver_net(driver), addresses, &j->request, on_reply, j);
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
