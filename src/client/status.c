/* SPDX-License-Identifier: MIT */
/*
 * status.c - a client's .status and metrics. Lines and metrics that a member has too keep
 * their names, so raftfsctl and alerts work on both.
 */
#include <inttypes.h>

#include "base/build.h"
#include "base/clock.h"
#include "client/client_state.h"
#include "daemon/exposition.h"

enum { LABELS_BYTES = RAFT_NAME_BYTES + 3 * PATH_MAX + 64 };

static bool is_fed(const struct client *c)
{
    return c->uplink.state == UPLINK_CONFIRMED && client_has_quorum(c);
}

static const struct feed_member *leader_of(const struct client *c)
{
    return client_is_connected(c) ? feed_find_member(&c->notes.view, c->notes.view.leader) : NULL;
}

/* One that has become read-only waits for no session. */
static bool is_catching_up(const struct client *c)
{
    return c->uplink.state != UPLINK_CONFIRMED ||
           (c->writes && !c->session.renewed && !c->session.displaced && !c->access_differs);
}

/* ---- .status and .leader ---- */

static void add_cluster(struct text *t, const struct client *c)
{
    const struct feed_cluster *view = &c->notes.view;
    const struct feed_member *leader = leader_of(c);
    unsigned voters = 0, up = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        voters += view->members[i].voter;
        up += view->members[i].voter && view->members[i].up && client_is_connected(c);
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
        text_add(t, "replica.%s: up=%s\n", m->name, m->up && client_is_connected(c) ? "yes" : "no");
}

size_t client_status_text(void *ctx, char *out, size_t out_bytes)
{
    struct client *c = ctx;
    struct text t = {.out = out, .bytes = out_bytes};
    struct store_totals totals;
    struct health health;
    store_totals(c->store, &totals);
    client_health(c, &health);
    text_add(&t, "id: %s\n", client_name(c));
    text_add(&t, "cluster: %016" PRIx64 "\n", c->notes.welcome.cluster);
    text_add(&t, "version: %s\n", build_text);
    text_add(&t, "state: client\n");
    add_cluster(&t, c);
    text_add(&t, "commit_index: %" PRIu64 "\n", totals.applied_index);
    text_add(&t, "applied_index: %" PRIu64 "\n", totals.applied_index);
    text_add(&t, "keys: %" PRIu64 "\n", totals.keys);
    text_add(&t, "bytes: %" PRIu64 "\n", totals.bytes);
    text_add(&t, "uptime_ms: %" PRIu64 "\n", (clock_mono_us() - c->started_us) / 1000);
    text_add(&t, "health: %s\n", health.line);
    text_add(&t, "feature_level: %u\n", store_level(c->store));
    text_add(&t, "credential: %s\n",
             !c->notes.welcome.cluster ? "-"
             : c->notes.welcome.writes ? "rw"
                                       : "ro");
    text_add(&t, "consistency: %s\n",
             consistency_name(c->local_reads ? CONSISTENCY_LOCAL : c->options->consistency));
    if (client_is_connected(c))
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
    text_add(&t, "fallback: %s\n", client_falls_back(c) ? "yes" : "no");
    status_add_stalls(&t, client_stalls(c));
    status_add_timeouts(&t, timeouts_found(&c->session.timeouts));
    text_add(&t, "catching_up: %s\n", is_catching_up(c) ? "yes" : "no");
    status_add_condition(&t, health.condition);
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
    char labels[LABELS_BYTES];
    struct health health;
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
    client_health(c, &health);
    write_labels(c, labels);
    metric_begin(&p, "client_info", "gauge", "Version of the client's daemon.");
    metric_add_labelled(&p, "client_info", "version", build_text, 1);
    metric_add_shared(&p, (clock_mono_us() - c->started_us) / 1000, fuse, 0);
    metric_add_health(&p, health.condition, HEALTH_BY_CLIENT);
    metric_add_fallback(&p, client_falls_back(c), fuse);
    metric_add_stalls(&p, client_stalls(c));
    metric_add_timeouts(&p, timeouts_found(&c->session.timeouts));
    metric_add_numbers(&p, numbers, sizeof(numbers) / sizeof(numbers[0]));
    if (age_ms >= 0)
        metric_add_duration(&p, "client_age_seconds",
                            "Time since the replica was known to be current.", (uint64_t)age_ms);
    return p.text.used;
}
