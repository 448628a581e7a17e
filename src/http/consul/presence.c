/* SPDX-License-Identifier: MIT */
#include "http/consul/presence.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "formats/deadlines.h"
#include "http/consul/query.h"
#include "http/mount.h"

constexpr uint64_t GAP_US = 2 * 1000 * 1000; /* between samples: what happened in it is unknown */

/*
 * Silence is measured in periods of `lock_lease`. A session is a sign of life, so a period ends
 * only the sessions that are older than it.
 */
struct member {
    char name[NAME_MAX + 1];
    uint64_t silent_us;    /* when the current period began; 0: it is not silent */
    uint64_t silent_index; /* the applied index then */
    uint64_t gone_index;   /* the same of the last whole period; 0: there was none */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct view {
    uint64_t sampled_us;
    uint64_t index; /* applied; 0: the leader's opinion is unknown */
    uint64_t term;
    uint64_t lease_ms;
    bool is_client;
    bool had_quorum;  /* in any sample so far */
    bool has_removal; /* that presence_note() has not reported yet */
    char id[NAME_MAX + 1];
    json_int_t started; /* the daemon's process, in ticks since the boot */
    struct array members;
} view;

static pthread_once_t boot_once = PTHREAD_ONCE_INIT;
static char boot[sizeof("01234567-0123-0123-0123-0123456789ab")]; /* "" if /proc/sys is hidden */
static char host[HOST_NAME_MAX + 1];

static void read_boot(void)
{
    gethostname(host, sizeof(host));
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (read(fd, boot, sizeof(boot) - 1) != sizeof(boot) - 1)
        *boot = '\0';
    close(fd);
}

static const struct member *find_member(const struct view *in, const char *name)
{
    const struct member *members = (const struct member *)in->members.data;
    for (size_t i = 0; i < in->members.bytes / sizeof(*members); i++)
        if (strcmp(members[i].name, name) == 0)
            return &members[i];
    return nullptr;
}

/* ---- Samples ---- */

static uint64_t number(const struct facts *facts, const char *key)
{
    return strtoull(facts_get(facts, key), nullptr, 10);
}

/* A follower has a lag for just those members that the leader hears from, itself among them. */
static bool knows_leaders_view(const struct facts *facts)
{
    const char *leader = facts_get(facts, "leader"), *connected = facts_get(facts, "connected");
    char own[NAME_MAX + 16];
    if (!facts_has_quorum(facts))
        return false;
    if (facts_is_client(facts))
        return strcspn(connected, " ") == strlen(leader) &&
               strncmp(connected, leader, strlen(leader)) == 0;
    snprintf(own, sizeof(own), "member.%s", facts_get(facts, "id"));
    return *facts_get(facts, own) && facts_number(facts_get(facts, own), "lag") >= 0;
}

static bool is_silent(const struct facts *facts, const struct facts_member *m)
{
    return !m->up && (m->lag < 0 || strcmp(facts_get(facts, "state"), "leader") == 0 ||
                      facts_is_client(facts));
}

/* Returns whether a period has ended. */
static bool note_silence(struct member *member, const struct view *now)
{
    const struct member *before = find_member(&view, member->name);
    if (before && now->term == view.term && now->sampled_us - view.sampled_us < GAP_US)
        *member = *before;
    bool ends = member->silent_us && now->sampled_us - member->silent_us >= now->lease_ms * 1000;
    if (ends)
        member->gone_index = member->silent_index;
    if (ends || !member->silent_us) {
        member->silent_us = now->sampled_us;
        member->silent_index = now->index;
    }
    return ends;
}

bool presence_note(const struct facts *facts)
{
    pthread_once(&boot_once, read_boot);
    pthread_mutex_lock(&lock);
    uint64_t lease_ms = number(facts, "lock_lease_ms");
    struct view now = {.sampled_us = clock_boot_us(),
                       .index = knows_leaders_view(facts) ? number(facts, "applied_index") : 0,
                       .term = number(facts, "term"),
                       .lease_ms = lease_ms ? lease_ms : DEFAULT_LOCK_LEASE_MS,
                       .is_client = facts_is_client(facts),
                       .started = (json_int_t)number(facts, "pid_start_ticks")};
    snprintf(now.id, sizeof(now.id), "%s", facts_get(facts, "id"));
    /* After a start there may be sessions to renew, or of the previous boot. */
    bool matters = facts_has_quorum(facts) && !view.had_quorum;
    now.had_quorum = facts_has_quorum(facts) || view.had_quorum;
    size_t kept = 0;
    struct facts_member m;
    for (int k = 0; facts_member(facts, k, &m); k++) {
        struct member member = {};
        snprintf(member.name, sizeof(member.name), "%s", m.name);
        if (now.index && is_silent(facts, &m) && note_silence(&member, &now))
            matters = true;
        kept += find_member(&view, m.name) != nullptr;
        array_append(&now.members, &member, sizeof(member));
    }
    now.has_removal = view.has_removal || kept * sizeof(struct member) < view.members.bytes;
    if (now.has_removal && now.index) {
        now.has_removal = false;
        matters = true;
    }
    array_free(&view.members);
    view = now;
    pthread_mutex_unlock(&lock);
    return matters;
}

/* ---- Sessions' nodes ---- */

/*
 * Containers share a boot ID, and a host may have several clients. A client's name is of no use:
 * hosts share it, and it changes at the first connection and with the credential.
 */
static json_t *own_client(void)
{
    return json_pack("{s:s, s:o, s:o}", "boot", boot, "host", reply_string(host), "mount",
                     reply_string(mount_point()));
}

json_t *presence_describe(const char *name, uint64_t *ttl_ms)
{
    json_t *node;
    pthread_mutex_lock(&lock);
    if (strcmp(name, view.id) != 0 && find_member(&view, name)) {
        node = json_pack("{s:s}", "member", name);
    } else if (view.is_client) {
        node = own_client();
        *ttl_ms = view.lease_ms / 2; /* a session lasts twice its TTL */
    } else {
        node =
            json_pack("{s:s, s:s, s:I}", "member", view.id, "boot", boot, "started", view.started);
    }
    pthread_mutex_unlock(&lock);
    return node;
}

/* A container can have a boot ID of its own, so the daemon must have changed too. */
static bool has_rebooted(const json_t *node)
{
    const char *then = json_string_value(json_object_get(node, "boot"));
    return then && *then && *boot && strcmp(then, boot) != 0 &&
           json_integer_value(json_object_get(node, "started")) != view.started;
}

bool presence_is_gone(const json_t *node, uint64_t revision)
{
    const char *name = json_string_value(json_object_get(node, "member"));
    uint64_t created = revision / QUERY_LINES;
    if (!name)
        return false;
    pthread_mutex_lock(&lock);
    const struct member *member = find_member(&view, name);
    bool gone = created <= (member ? member->gone_index : view.index) ||
                (!view.is_client && strcmp(name, view.id) == 0 && has_rebooted(node));
    pthread_mutex_unlock(&lock);
    return gone;
}

bool presence_is_client(void)
{
    pthread_mutex_lock(&lock);
    bool is_client = view.is_client;
    pthread_mutex_unlock(&lock);
    return is_client;
}

bool presence_is_own_client(const json_t *node)
{
    pthread_mutex_lock(&lock);
    json_t *own = node && view.is_client ? own_client() : nullptr;
    pthread_mutex_unlock(&lock);
    bool same = own && json_equal(own, node);
    json_decref(own);
    return same;
}
