/* SPDX-License-Identifier: MIT */
#include "node/repair/damage.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/report.h"
#include "base/text.h"
#include "host/service.h"
#include "node/repair/offline.h"
#include "store/snapshot/snapshot_dir.h"

enum {
    ANSWER_MS = 10 * 1000,
    POLL_MS = 200, /* whether the node is to stop */
    ADDRESSES_BYTES = 2 * DATADIR_PEERS_BYTES,
};

#define IF_ALONE                                                                              \
    "If there is only one other, stop it, run raftfs --recover -data DIR there, restart it, " \
    "then start this node with an empty -data directory and -join"

struct replacement {
    uv_loop_t loop;
    uv_timer_t deadline;
    struct raft_net *net;
    bool waits;         /* for as long as it takes */
    const char *advice; /* while it does */
    bool answered;      /* as far as it will be */
    bool stopped;       /* by a signal */
    uint64_t reported_us;
    struct raft_net_join_reply reply;
};

/* ---- Callbacks that ignore all but the queried members ---- */

static void on_join(void *ctx, const struct raft_net_join *join, struct raft_net_join_reply *reply)
{
    (void)ctx, (void)join;
    *reply = (struct raft_net_join_reply){.status = RAFT_JOIN_RETRY};
    snprintf(reply->why, sizeof(reply->why), "this node is being repaired");
}

static bool on_invite(void *ctx, const struct raft_net_invitation *invitation,
                      struct raft_net_join *self, char why[RAFT_NET_WHY_BYTES])
{
    (void)ctx, (void)invitation, (void)self;
    snprintf(why, RAFT_NET_WHY_BYTES, "this node is already a member and is being repaired");
    return false;
}

static enum raft_net_claim on_claim(void *ctx, uint64_t cluster, raft_id from,
                                    const char *from_name, const char *from_address,
                                    raft_id expected_id)
{
    (void)ctx, (void)cluster, (void)from, (void)from_name, (void)from_address, (void)expected_id;
    return RAFT_CLAIM_IGNORED;
}

/* ---- Asking ---- */

static void on_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    struct replacement *r = ctx;
    if (reply->status == RAFT_JOIN_REDIRECT)
        return;
    r->reply = *reply;
    r->answered = reply->status != RAFT_JOIN_RETRY && reply->status != RAFT_JOIN_PENDING;
}

static void on_duplicate(void *ctx, const char *why)
{
    struct replacement *r = ctx;
    r->reply.status = RAFT_JOIN_REFUSED;
    snprintf(r->reply.why, sizeof(r->reply.why), "%s", why);
    r->answered = true;
}

static void on_deadline(uv_timer_t *timer)
{
    struct replacement *r = timer->data;
    r->answered = true;
}

/* Signals are blocked: serve() in node.c waits for them, but it does not run now. */
static bool is_stopped(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    return sigtimedwait(&signals, NULL, &(struct timespec){0}) > 0;
}

static void on_poll(uv_timer_t *timer)
{
    struct replacement *r = timer->data;
    service_alive(); /* the node's loop, which says so else, is not there */
    if (is_stopped())
        r->answered = r->stopped = true;
    if (!r->answered && report_is_due(&r->reported_us))
        report_warn("waiting for a majority of the other members to readmit this node: %s%s",
                    r->reply.why, r->advice);
}

static void on_net_closed(void *ctx)
{
    struct replacement *r = ctx;
    uv_close((uv_handle_t *)&r->deadline, NULL);
}

/* Waits for a last word: RAFT_JOIN_OK, a refusal, or nothing but RETRY. 0 or a negative errno. */
static int ask(struct replacement *r, const char *addresses, const struct raft_net_join *join,
               const struct raft_net_identity *self, char why[NODE_WHY_BYTES])
{
    /* The state of this node's disk and replica is not reported during the repair. */
    struct raft_net_callbacks callbacks = {.ctx = r,
                                           .on_join = on_join,
                                           .on_invite = on_invite,
                                           .on_claim = on_claim,
                                           .on_duplicate = on_duplicate};
    uv_loop_init(&r->loop);
    uv_timer_init(&r->loop, &r->deadline);
    r->deadline.data = r;
    int status = raft_net_init(&r->net, &r->loop, self, &callbacks, why);
    if (status == 0) {
        raft_net_join_start(r->net, addresses, join,
                            &(struct raft_net_asker){.ctx = r, .on_reply = on_reply});
        if (r->waits)
            uv_timer_start(&r->deadline, on_poll, ANSWER_MS / 2, POLL_MS);
        else
            uv_timer_start(&r->deadline, on_deadline, ANSWER_MS, 0);
        while (!r->answered)
            uv_run(&r->loop, UV_RUN_ONCE);
        raft_net_close(r->net, on_net_closed, r);
    } else {
        uv_close((uv_handle_t *)&r->deadline, NULL);
    }
    uv_run(&r->loop, UV_RUN_DEFAULT);
    uv_loop_close(&r->loop);
    return status;
}

int damage_ask_readmission(const struct datadir *dir, const struct node_options *o,
                           struct raft_net_join *join, bool waits, const char *advice,
                           struct raft_net_join_reply *reply, char why[NODE_WHY_BYTES])
{
    struct replacement r = {.waits = waits,
                            .advice = advice,
                            .reply = {.status = RAFT_JOIN_RETRY, .why = "no member has responded"}};
    char addresses[ADDRESSES_BYTES];
    bool both = o->join && *dir->peers;
    snprintf(addresses, sizeof(addresses), "%s%s%s", dir->peers, both ? "," : "",
             o->join ? o->join : "");
    memcpy(join->name, dir->identity.name, sizeof(join->name));
    memcpy(join->address, o->advertise, sizeof(join->address));
    /* Of no cluster yet: no hello is accepted. */
    struct raft_net_identity self = {.id = join->id, .boot_id = dir->start, .keyring = o->keyring};
    memcpy(self.name, join->name, sizeof(self.name));
    memcpy(self.address, join->address, sizeof(self.address));
    memcpy(self.listen, o->address, sizeof(self.listen));
    report_warn("asking the other members (%s) to readmit this node with empty data", addresses);
    int status = ask(&r, addresses, join, &self, why);
    *reply = r.reply;
    return status == 0 && r.stopped ? -EINTR : status;
}

/* ---- Resynchronizing ---- */

#define ASK_AGAIN                                                           \
    ": start this node again when a majority of the others runs. " IF_ALONE \
    ". If they are permanently lost or corrupt too"

static int refuse(const struct datadir *dir, char why[NODE_WHY_BYTES], const char *reason,
                  const char *advice)
{
    snprintf(why, NODE_WHY_BYTES, "%s cannot be used as it is, and %s. Nothing was changed%s",
             dir->path, reason, advice);
    return -EUCLEAN;
}

/* Ends `advice` with what this directory alone can still be made into. */
static int refuse_with_last_resorts(const struct datadir *dir, char why[NODE_WHY_BYTES],
                                    const char *reason, const char *advice)
{
    char all[NODE_WHY_BYTES], snapshots[DATADIR_PATH_BYTES], store[DATADIR_PATH_BYTES];
    struct text t = {.out = all, .bytes = sizeof(all)};
    struct raft_log_tail tail;
    struct snapshot found[SNAPSHOT_MOST_LISTED];
    bool has_tail = offline_find_tail(dir, &tail);
    snprintf(store, sizeof(store), "%s/store.db", dir->path);
    bool has_gap = offline_log_lacks_segments(dir) && access(store, F_OK) == 0;
    text_add(&t, "%s: ", advice);
    if (has_gap)
        text_add(&t, "raftfs --recover -data DIR makes a cluster of one from store.db, without the "
                     "missing log; the last writes may be lost");
    if (has_tail)
        text_add(&t,
                 "the log is intact up to entry %ju of term %ju, and raftfs --recover --cut-log "
                 "-data DIR makes a cluster of one from that; later writes are lost, even "
                 "acknowledged ones",
                 (uintmax_t)tail.last_index, (uintmax_t)tail.last_term);
    snprintf(snapshots, sizeof(snapshots), "%s/snapshots", dir->path);
    int count = snapshot_list(snapshots, found, NULL);
    if (count > 0 && found[count - 1].index > found[0].index) /* one for a restore */
        found[0] = found[count - 1];
    if (count > 0)
        text_add(&t, "%sstart a new cluster from its newest snapshot: raftfs --restore %s/%s",
                 has_tail || has_gap ? ". Or " : "", snapshots, found[0].name);
    else if (!has_tail && !has_gap)
        text_add(&t, "it has no readable snapshot, so a new cluster needs a backup from elsewhere");
    return refuse(dir, why, reason, all);
}

static int resynchronize(struct datadir *dir, uint64_t incarnation, uint64_t cluster,
                         char why[NODE_WHY_BYTES])
{
    char quarantine[DATADIR_PATH_BYTES];
    int status = datadir_start_over(dir, incarnation, cluster, "corrupt", quarantine);
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES, "cannot quarantine the log and store in %s: %s", dir->path,
                 strerror(-status));
    else
        report_warn("log and store were quarantined in %s; resynchronizing from the other members. "
                    "Delete that directory when you no longer need it",
                    quarantine);
    return status;
}

int damage_start_over(struct datadir *dir, const struct node_options *o, bool waits,
                      char why[NODE_WHY_BYTES])
{
    struct raft_net_join join = {.id = datadir_draw(), .voter = !o->nonvoter};
    struct raft_net_join_reply reply;
    char reason[RAFT_NET_WHY_BYTES + 64];
    if (dir->peers[0] == '\0' && !o->join)
        return refuse_with_last_resorts(dir, why, "there is no other member to resynchronize from",
                                        "");
    if (dir->state == DATADIR_MEMBER) {
        join.replaces = dir->identity.id;
        join.cluster = dir->identity.cluster;
    }
    int status = damage_ask_readmission(dir, o, &join, waits,
                                        ". Start the other members. " IF_ALONE, &reply, why);
    if (status < 0)
        return status;
    if (reply.status == RAFT_JOIN_OK)
        return resynchronize(dir, join.id, reply.cluster, why);
    snprintf(reason, sizeof(reason), "the other members did not readmit this node (%s)", reply.why);
    bool undecided = reply.status == RAFT_JOIN_RETRY || reply.status == RAFT_JOIN_PENDING;
    return undecided ? refuse_with_last_resorts(dir, why, reason, ASK_AGAIN)
                     : refuse(dir, why, reason, "");
}
