/* SPDX-License-Identifier: MIT */
/*
 * status.c - a client's .status, health and metrics. Lines and metrics that a member has too keep
 * their names, so raftfsctl and alerts work on both.
 */
#include <inttypes.h>

#include "base/build.h"
#include "base/clock.h"
#include "client/client_state.h"
#include "daemon/exposition.h"
#include "disk/disk_watch.h"
#include "disk/keep_free.h"
#include "host/degraded.h"
#include "host/misconfig.h"
#include "raft/net/keyring.h"
#include "store/sqlite/vfs.h"

enum { LABELS_BYTES = RAFT_NAME_BYTES + 3 * PATH_MAX + 64 };

int64_t client_age_ms(const struct client *c)
{
    uint64_t now_ns = clock_real_ns(), noted_ns = c->notes.current_ns;
    if (c->barriers.passed)
        return (int64_t)(clock_boot_us() - c->barriers.passed) / 1000;
    bool known = client_has_replica(c) && noted_ns && noted_ns <= now_ns;
    return known ? (int64_t)(now_ns - noted_ns) / 1000000 : -1;
}

static bool is_connected(const struct client *c)
{
    return c->uplink.state >= UPLINK_WELCOMED;
}

static bool is_fed(const struct client *c)
{
    return c->uplink.state == UPLINK_CONFIRMED && client_has_quorum(c);
}

static const char *name_of(const struct client *c)
{
    return c->notes.welcome.cluster ? c->notes.welcome.name : c->options->name;
}

static const struct feed_member *leader_of(const struct client *c)
{
    return is_connected(c) ? feed_find_member(&c->notes.view, c->notes.view.leader) : NULL;
}

static bool falls_back(const struct client *c)
{
    return client_fallback(c) == BACKEND_FALLBACK_ACTIVE;
}

/* One that has become read-only waits for no session. */
static bool is_catching_up(const struct client *c)
{
    return c->uplink.state != UPLINK_CONFIRMED ||
           (c->writes && !c->session.renewed && !c->session.displaced && !c->access_differs);
}

/* ---- Health ---- */

/*
 * A barrier passes once all before it is applied, so that covers the feed and the replica too. As
 * on a member, a lack of quorum is not counted: `health:` and `quorum:` say that.
 */
static uint8_t stalls_of(const struct client *c)
{
    bool reads = c->uplink.state == UPLINK_CONFIRMED && !c->local_reads &&
                 c->barriers.stalled_ms >= STALL_S * 1000;
    reads = reads || stall_has_lasted(&c->session.queries, STALL_S);
    bool changes = stall_has_lasted(&c->session.stall, STALL_S);
    return (reads ? RAFT_STALL_READS : 0) | (changes ? RAFT_STALL_CHANGES : 0);
}

/* Coarse, because each change of the health line wakes those who poll .status. */
static void add_age(const struct client *c, struct text *t)
{
    int64_t age_ms = client_age_ms(c), minutes = age_ms / 60000;
    if (age_ms < 0)
        text_add(t, "whose age is unknown");
    else if (minutes == 0)
        text_add(t, "which is less than a minute old");
    else if (minutes < 120)
        text_add(t, "which is %" PRId64 " min old", minutes);
    else
        text_add(t, "which is %" PRId64 " hours old", minutes / 60);
}

static bool receives_copy(const struct client *c)
{
    return c->inflow.item.is_copy && c->inflow.received < c->inflow.item.bytes;
}

static bool add_feed_problem(const struct client *c, struct text *t)
{
    const struct uplink *u = &c->uplink;
    if (u->state == UPLINK_CONFIRMED && c->barriers.stalled_ms < CLIENT_BEHIND_MS &&
        !c->inflow.too_slow && !falls_back(c))
        return false;
    if (u->problem.kind < PROBLEM_KEY && !client_has_quorum(c) && uplink_holds_revoked_key(c))
        text_add(t, CLIENT_KEY_REVOKED, keyring_path(c->options->keyring));
    else if (u->problem.kind == PROBLEM_UNREACHABLE && u->failed_rounds > 0)
        text_add(t, "no member is reachable: %s", u->problem.text);
    else if (is_connected(c) && c->inflow.too_slow && u->problem.kind < PROBLEM_KEY)
        text_add(t,
                 "the line to %s at %s is too slow: the volume changes faster than it arrives, so "
                 "this client fetches one copy after another. Use a faster line or disk, or write "
                 "less to the volume",
                 c->notes.welcome.member, u->address);
    else if (u->problem.kind != PROBLEM_NONE)
        text_add(t, "%s", u->problem.text);
    else if (is_connected(c) && !client_has_quorum(c))
        text_add(t, CLIENT_NO_QUORUM, c->notes.welcome.member, u->address);
    else if (is_connected(c))
        text_add(t, "catching up with %s at %s%s", c->notes.welcome.member, u->address,
                 receives_copy(c) ? ": fetching a copy of the volume" : "");
    else
        text_add(t, "connecting to %s", c->options->connect);
    if (c->inflow.corrupt && u->problem.kind != PROBLEM_LOCAL)
        text_add(t, ". %s/store.db is corrupt, so some reads fail: check this machine's disk",
                 c->options->data_dir);
    if (!client_has_replica(c)) {
        text_add(t, ". Reads fail until the volume has been fetched");
        return true;
    }
    text_add(t, c->local_reads || falls_back(c)
                    ? ". Serving the last known state, "
                    : ". Reads fail meanwhile, except in .raft/local, ");
    add_age(c, t);
    return true;
}

static void add_stuck_requests(const struct client *c, const struct mount_stuck *stuck,
                               struct text *t)
{
    if (stuck->cause)
        text_add(t, "requests stuck. %s", stuck->cause);
    else
        text_add(t, "requests stuck. Check the disk of %s; if it responds, restart this client",
                 c->options->data_dir);
    if (stuck->step)
        text_add(t, ". The oldest (%s) is at the step \"%s\"", stuck->operation, stuck->step);
}

static void add_problem(const struct client *c, struct text *t)
{
    char degraded[DEGRADED_BYTES];
    struct mount_stuck stuck = {0};
    if (c->mount)
        stuck = mount_stuck(c->mount, clock_mono_us());
    if (add_feed_problem(c, t))
        return;
    if (stuck.requests)
        add_stuck_requests(c, &stuck, t);
    else if (stuck.notifier_ms)
        text_add(t, "cache invalidation stuck. Look for processes in state D on this mount; if it "
                    "lasts, restart this client");
    else if (c->discards_store)
        text_add(t,
                 "%s/store.db is corrupt or was deleted. If this lasts, stop and start this client",
                 c->options->data_dir);
    else if (c->access_differs)
        text_add(t,
                 "read-only: the credential has changed to %s. If this lasts, stop and start this "
                 "client",
                 c->writes ? "ro" : "rw");
    else if (c->session.displaced)
        text_add(t,
                 "read-only: another client has started with the credential %s. Give each machine "
                 "an rw credential of its own, and start this client again",
                 name_of(c));
    else if (c->writes && !c->session.renewed)
        text_add(t, "opening a session through %s: changes wait for it", c->notes.welcome.member);
    else if (vfs_read_failed_recently())
        text_add(t, "%s/store.db cannot be read, so some reads fail: check this machine's disk",
                 c->options->data_dir);
    else if (stall_has_lasted(&c->session.stall, STALL_S))
        text_add(t, CLIENT_CHANGES_STALLED, STALL_S);
    else if (stalls_of(c) & RAFT_STALL_READS)
        text_add(t, "reads stalled: no progress for over %d s. Check the disk of %s", STALL_S,
                 c->options->data_dir);
    else if (c->writes && keep_free_is_low(0))
        text_add(t, KEEP_FREE_HEALTH, c->options->data_dir);
    else if (!session_add_timeouts(c, t) && !disk_watch_describe(t, clock_mono_us()) &&
             !mount_describe_fenced(c->mount, t) && degraded_describe(degraded))
        text_add(t, "%s", degraded);
}

/* A setting that is not in effect may be the cause of the problem, so it is always named. */
void client_health(struct client *c, char out[CLIENT_HEALTH_BYTES])
{
    struct text t = {.out = out, .bytes = CLIENT_HEALTH_BYTES};
    char setting[MISCONFIG_BYTES];
    add_problem(c, &t);
    if (misconfig_get(MISCONFIG_CONF_FILE, setting))
        text_add(&t, "%s%s", t.used ? ". Also: " : "", setting);
    if (misconfig_get(MISCONFIG_KEY_FILE, setting))
        text_add(&t, "%s%s", t.used ? ". Also: " : "", setting);
    if (t.used == 0)
        text_add(&t, "ok");
}

/* ---- .status and .leader ---- */

static void add_cluster(struct text *t, const struct client *c)
{
    const struct feed_cluster *view = &c->notes.view;
    const struct feed_member *leader = leader_of(c);
    unsigned voters = 0, up = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        voters += view->members[i].voter;
        up += view->members[i].voter && view->members[i].up && is_connected(c);
    }
    text_add(t, "term: %" PRIu64 "\n", view->term);
    text_add(t, "leader: %s\n", leader ? leader->name : "-");
    text_add(t, "quorum: %s %u/%u\n", is_fed(c) ? "yes" : "no", up, voters);
}

static void add_members(struct text *t, const struct client *c)
{
    const struct feed_member *all = c->notes.view.members, *end = all + c->notes.view.count;
    for (const struct feed_member *m = all; m < end; m++)
        text_add(t, "member.%s: %s %s client_addr=%s\n", m->name, m->address,
                 m->voter ? "voter" : "nonvoter", m->client_address[0] ? m->client_address : "-");
    for (const struct feed_member *m = all; m < end; m++)
        text_add(t, "replica.%s: up=%s\n", m->name, m->up && is_connected(c) ? "yes" : "no");
}

size_t client_status_text(void *ctx, char *out, size_t out_bytes)
{
    struct client *c = ctx;
    struct text t = {.out = out, .bytes = out_bytes};
    struct store_totals totals;
    char health[CLIENT_HEALTH_BYTES];
    store_totals(c->store, &totals);
    client_health(c, health);
    text_add(&t, "id: %s\n", name_of(c));
    text_add(&t, "cluster: %016" PRIx64 "\n", c->notes.welcome.cluster);
    text_add(&t, "version: %s\n", build_text);
    text_add(&t, "state: client\n");
    add_cluster(&t, c);
    text_add(&t, "commit_index: %" PRIu64 "\n", totals.applied_index);
    text_add(&t, "applied_index: %" PRIu64 "\n", totals.applied_index);
    text_add(&t, "keys: %" PRIu64 "\n", totals.keys);
    text_add(&t, "bytes: %" PRIu64 "\n", totals.bytes);
    text_add(&t, "uptime_ms: %" PRIu64 "\n", (clock_mono_us() - c->started_us) / 1000);
    text_add(&t, "health: %s\n", health);
    text_add(&t, "feature_level: %u\n", store_level(c->store));
    text_add(&t, "credential: %s\n",
             !c->notes.welcome.cluster ? "-"
             : c->notes.welcome.writes ? "rw"
                                       : "ro");
    text_add(&t, "consistency: %s\n",
             consistency_name(c->local_reads ? CONSISTENCY_LOCAL : c->options->consistency));
    if (is_connected(c))
        text_add(&t, "connected: %s %s\n", c->notes.welcome.member, c->uplink.address);
    else
        text_add(&t, "connected: -\n");
    if (c->session.lease_us)
        text_add(&t, "lock_lease_ms: %" PRIu64 "\n", c->session.lease_us / 1000);
    text_add(&t, "age_ms: %" PRId64 "\n", client_age_ms(c));
    text_add(&t, "copies_received: %" PRIu64 "\n", c->inflow.copies);
    text_add(&t, "records_received: %" PRIu64 "\n", c->inflow.records);
    text_add(&t, "stored_bytes: %" PRIu64 "\n", store_stored_bytes(c->store));
    status_add_process(&t);
    text_add(&t, "history: off\n");
    text_add(&t, "fallback: %s\n", falls_back(c) ? "yes" : "no");
    status_add_stalls(&t, stalls_of(c));
    status_add_timeouts(&t, timeouts_found(&c->session.timeouts));
    text_add(&t, "catching_up: %s\n", is_catching_up(c) ? "yes" : "no");
    add_members(&t, c);
    return t.used;
}

size_t client_leader_text(void *ctx, char *out, size_t out_bytes)
{
    const struct client *c = ctx;
    struct text t = {.out = out, .bytes = out_bytes};
    const struct feed_member *leader = leader_of(c);
    if (leader)
        text_add(&t, "%s %s\n", leader->name, leader->address);
    return t.used;
}

/* ---- .raft/metrics ---- */

/*
 * Machines share credentials, so `node` is the name of -id, or the host's. `mount` keeps two
 * clients of one host apart, and is percent-encoded since a label must be UTF-8.
 */
static void write_labels(const struct client *c, char out[LABELS_BYTES])
{
    struct text t = {.out = out, .bytes = LABELS_BYTES};
    text_add(&t, "cluster=\"%016" PRIx64 "\",node=\"%s\",mount=\"", c->notes.welcome.cluster,
             c->options->name);
    for (const uint8_t *at = (const uint8_t *)c->options->mountpoint; *at; at++)
        text_add(&t, *at < ' ' || *at > '~' || strchr("\"\\%", *at) ? "%%%02X" : "%c", *at);
    text_add(&t, "\"");
}

size_t client_metrics_text(void *ctx, const struct op_stats *fuse, char *out, size_t out_bytes)
{
    struct client *c = ctx;
    char labels[LABELS_BYTES], health[CLIENT_HEALTH_BYTES];
    struct metrics_page p = {.text = {.out = out, .bytes = out_bytes}, .labels = labels};
    int64_t age_ms = client_age_ms(c);
    const struct metric_number numbers[] = {
        {"client_connected", "gauge", "Whether a member with a quorum feeds this client.",
         is_fed(c)},
        {"client_key_refused", "gauge", "Whether the members refuse the key as wrong or revoked.",
         c->uplink.problem.kind == PROBLEM_KEY || uplink_holds_revoked_key(c)},
        {"client_displaced", "gauge", "Whether another client has taken over the rw credential.",
         c->session.displaced},
        {"client_applied_index", "gauge", "The log index whose state the replica has.",
         store_applied_index(c->store)},
        {"client_connections_total", "counter", "Connections that a member has accepted.",
         c->uplink.connections},
        {"client_copies_total", "counter", "Copies of the volume that were installed.",
         c->inflow.copies},
        {"client_records_total", "counter", "Changes of the volume that the feed has brought.",
         c->inflow.records},
    };
    client_health(c, health);
    write_labels(c, labels);
    metric_begin(&p, "client_info", "gauge", "Version of the client's daemon.");
    metric_add_labelled(&p, "client_info", "version", build_text, 1);
    metric_add_shared(&p, (clock_mono_us() - c->started_us) / 1000, strcmp(health, "ok") == 0, fuse,
                      0);
    metric_add_fallback(&p, falls_back(c), fuse);
    metric_add_stalls(&p, stalls_of(c));
    metric_add_timeouts(&p, timeouts_found(&c->session.timeouts));
    metric_add_numbers(&p, numbers, sizeof(numbers) / sizeof(numbers[0]));
    if (age_ms >= 0)
        metric_add_duration(&p, "client_age_seconds",
                            "Time since the replica was known to be current.", (uint64_t)age_ms);
    return p.text.used;
}
