/* SPDX-License-Identifier: MIT */
/*
 * health.c - a client's checks for `health:` (daemon/health_conditions.h), and their order.
 *
 * Nothing is set when a fault begins or cleared when it ends: each check reads the client's state.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "client/client_state.h"
#include "disk/keep_free.h"
#include "host/degraded.h"
#include "host/misconfig.h"
#include "raft/net/keyring.h"
#include "store/sqlite/vfs.h"

int64_t client_age_ms(const struct client *c)
{
    uint64_t now_ns = clock_real_ns(), noted_ns = c->notes.current_ns;
    if (c->barriers.passed)
        return (int64_t)(clock_boot_us() - c->barriers.passed) / 1000;
    bool known = client_has_replica(c) && noted_ns && noted_ns <= now_ns;
    return known ? (int64_t)(now_ns - noted_ns) / 1000000 : -1;
}

/*
 * A barrier passes once all before it is applied, so that covers the feed and the replica too. As
 * on a member, a lack of quorum is not counted: `health:` and `quorum:` say that.
 */
uint8_t client_stalls(const struct client *c)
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

/* Why the feed is behind. Never HEALTH_OK. */
static enum health_condition add_feed_problem(const struct client *c, struct text *t)
{
    const struct uplink *u = &c->uplink;
    if (u->problem.kind < PROBLEM_KEY && !client_has_quorum(c) && uplink_holds_revoked_key(c))
        return health_add(t, HEALTH_KEY_REFUSED, CLIENT_KEY_REVOKED,
                          keyring_path(c->options->keyring));
    if (u->problem.kind == PROBLEM_UNREACHABLE && u->failed_rounds > 0)
        return health_add(t, HEALTH_UNREACHABLE, "no member is reachable: %s", u->problem.text);
    if (client_is_connected(c) && c->inflow.too_slow && u->problem.kind < PROBLEM_KEY)
        return health_add(
            t, HEALTH_LINE_TOO_SLOW,
            "the line to %s at %s is too slow: the volume changes faster than it arrives, so "
            "this client fetches one copy after another. Use a faster line or disk, or write "
            "less to the volume",
            c->notes.welcome.member, u->address);
    if (u->problem.kind != PROBLEM_NONE)
        return health_add(t, u->problem.condition, "%s", u->problem.text);
    if (!client_is_connected(c))
        return health_add(t, HEALTH_CONNECTING, "connecting to %s", c->options->connect);
    if (!client_has_quorum(c))
        return health_add(t, HEALTH_NO_QUORUM, CLIENT_NO_QUORUM, c->notes.welcome.member,
                          u->address);
    return health_add(t, HEALTH_CATCHING_UP, "catching up with %s at %s%s", c->notes.welcome.member,
                      u->address, receives_copy(c) ? ": fetching a copy of the volume" : "");
}

static enum health_condition feed_behind(const struct client *c, struct text *t)
{
    if (c->uplink.state == UPLINK_CONFIRMED && c->barriers.stalled_ms < CLIENT_BEHIND_MS &&
        !c->inflow.too_slow && !client_falls_back(c))
        return HEALTH_OK;
    enum health_condition condition = add_feed_problem(c, t);
    if (c->inflow.corrupt && c->uplink.problem.kind != PROBLEM_LOCAL)
        text_add(t, ". %s/store.db is corrupt, so some reads fail: check this machine's disk",
                 c->options->data_dir);
    if (!client_has_replica(c))
        return health_add(t, condition, ". Reads fail until the volume has been fetched");
    text_add(t, c->local_reads || client_falls_back(c)
                    ? ". Serving the last known state, "
                    : ". Reads fail meanwhile, except in .raft/local, ");
    add_age(c, t);
    return condition;
}

static enum health_condition mount_is_stuck(const struct client *c, struct text *t)
{
    struct mount *mount = c->mount;
    struct mount_stuck stuck = mount ? mount_stuck(mount, clock_mono_us()) : (struct mount_stuck){};
    if (!stuck.requests && !stuck.notifier_ms)
        return HEALTH_OK;
    if (!stuck.requests)
        return health_add(t, HEALTH_INVALIDATION_STUCK,
                          "cache invalidation stuck. Look for processes in state D on this mount; "
                          "if it lasts, restart this client");
    if (stuck.cause)
        text_add(t, "requests stuck. %s", stuck.cause);
    else
        text_add(t, "requests stuck. Check the disk of %s; if it responds, restart this client",
                 c->options->data_dir);
    if (stuck.step)
        text_add(t, ". The oldest (%s) is at the step \"%s\"", stuck.operation, stuck.step);
    return HEALTH_REQUESTS_STUCK;
}

static enum health_condition discards_store(const struct client *c, struct text *t)
{
    if (!c->discards_store)
        return HEALTH_OK;
    return health_add(
        t, HEALTH_STORE_CORRUPT,
        "%s/store.db is corrupt or was deleted. If this lasts, stop and start this client",
        c->options->data_dir);
}

static enum health_condition cannot_write(const struct client *c, struct text *t)
{
    if (c->access_differs)
        return health_add(t, HEALTH_CREDENTIAL_CHANGED,
                          "read-only: the credential has changed to %s. If this lasts, stop and "
                          "start this client",
                          c->writes ? "ro" : "rw");
    if (c->session.displaced)
        return health_add(t, HEALTH_DISPLACED,
                          "read-only: another client has started with the credential %s. Give each "
                          "machine an rw credential of its own, and start this client again",
                          client_name(c));
    if (c->writes && !c->session.renewed)
        return health_add(t, HEALTH_OPENING_SESSION,
                          "opening a session through %s: changes wait for it",
                          c->notes.welcome.member);
    return HEALTH_OK;
}

static enum health_condition disk_unreadable(const struct client *c, struct text *t)
{
    if (!vfs_read_failed_recently())
        return HEALTH_OK;
    return health_add(t, HEALTH_DISK_UNREADABLE,
                      "%s/store.db cannot be read, so some reads fail: check this machine's disk",
                      c->options->data_dir);
}

static enum health_condition work_stalled(const struct client *c, struct text *t)
{
    uint8_t stalls = client_stalls(c);
    if (stalls & RAFT_STALL_CHANGES)
        return health_add(t, HEALTH_CHANGES_STALLED, CLIENT_CHANGES_STALLED, STALL_S);
    if (stalls & RAFT_STALL_READS)
        return health_add(t, HEALTH_READS_STALLED,
                          "reads stalled: no progress for over %d s. Check the disk of %s", STALL_S,
                          c->options->data_dir);
    return HEALTH_OK;
}

static enum health_condition disk_low(const struct client *c, struct text *t)
{
    if (!c->writes || !keep_free_is_low(0))
        return HEALTH_OK;
    return health_add(t, HEALTH_DISK_LOW, KEEP_FREE_HEALTH, c->options->data_dir);
}

static enum health_condition requests_time_out(const struct client *c, struct text *t)
{
    return session_add_timeouts(c, t) ? HEALTH_TIMING_OUT : HEALTH_OK;
}

static enum health_condition watched_calls(const struct client *, struct text *t)
{
    return health_watched_calls(t, clock_mono_us());
}

static enum health_condition process_fenced(const struct client *c, struct text *t)
{
    return mount_describe_fenced(c->mount, t) ? HEALTH_FENCED : HEALTH_OK;
}

static enum health_condition feature_off(const struct client *, struct text *t)
{
    char line[DEGRADED_BYTES];
    return degraded_describe(line) ? health_add(t, HEALTH_DEGRADED, "%s", line) : HEALTH_OK;
}

/* The most harmful first. A cause comes before its symptoms. */
static enum health_condition (*const checks[])(const struct client *client, struct text *text) = {
    /* Requests fail, or may get stale data. */
    feed_behind,
    mount_is_stuck,
    discards_store,
    cannot_write,
    disk_unreadable,
    work_stalled,
    disk_low,
    requests_time_out,

    /* The client serves most requests. */
    watched_calls,
    process_fenced,
    feature_off,
};

void client_health(const struct client *c, struct health *out)
{
    struct text t = {.out = out->line, .bytes = sizeof(out->line)};
    char conf_file[MISCONFIG_BYTES], key_file[MISCONFIG_BYTES];
    enum health_condition condition = HEALTH_OK;
    for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]) && condition == HEALTH_OK; i++)
        condition = checks[i](c, &t);
    out->condition = health_finish(
        &t, condition, misconfig_get(MISCONFIG_CONF_FILE, conf_file) ? conf_file : nullptr,
        misconfig_get(MISCONFIG_KEY_FILE, key_file) ? key_file : nullptr);
}
