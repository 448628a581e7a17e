/* SPDX-License-Identifier: MIT */
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/build.h"
#include "daemon/exposition.h"
#include "formats/level.h"

const char *status_role(const struct raft_driver_status *raft)
{
    switch (raft->role) {
    case RAFT_LEADER:
        return "leader";
    case RAFT_PRE_CANDIDATE:
    case RAFT_CANDIDATE:
        return "candidate";
    case RAFT_FOLLOWER:
        break;
    }
    return raft->voter ? "follower" : "learner";
}

static const struct raft_member *leader_of(const struct raft_driver_status *raft)
{
    const struct raft_driver_member_status *leader = raft_status_find(raft, raft->leader);
    return raft->leader && leader ? &leader->member : NULL;
}

static void add_quorum(struct text *t, const struct raft_driver_status *raft)
{
    unsigned voters = 0, up = 0;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        voters += raft->members[i].member.voter;
        up += raft->members[i].member.voter && raft->members[i].up;
    }
    text_add(t, "quorum: %s %u/%u\n", raft->quorum ? "yes" : "no", up, voters);
}

/* Two have one name while a member is being replaced: shown is the one that still counts. */
static bool is_successor(const struct raft_driver_status *raft, uint32_t k)
{
    return raft->members[k].member.replaces != 0;
}

/* As OWNER=BORROWER. */
static void add_loans(struct text *t, const struct raft_driver_status *raft)
{
    size_t before = t->used;
    for (uint32_t i = 0; i < raft->member_count; i++)
        for (uint32_t k = 0; k < raft->member_count; k++)
            if (raft->members[i].member.lent_to == raft->members[k].member.id)
                text_add(t, "%s %s=%s",
                         t->used > before ? "" : "lent_votes:", raft->members[i].member.name,
                         raft->members[k].member.name);
    if (t->used > before)
        text_add(t, "\n");
}

static void add_standbys(struct text *t, const struct raft_driver_status *raft)
{
    if (raft->remove_after_s)
        text_add(t, "remove_after: %u\n", raft->remove_after_s);
    if (raft->voter_limit == 0)
        return;
    text_add(t, "voter_limit: %u\nstandbys:", raft->voter_limit);
    size_t before = t->used;
    for (uint32_t i = 0; i < raft->member_count; i++)
        if (raft->members[i].member.promote)
            text_add(t, " %s", raft->members[i].member.name);
    text_add(t, "%s\n", t->used > before ? "" : " -");
    add_loans(t, raft);
}

static void add_level_holders(struct text *t, const struct status_source *source)
{
    const struct raft_driver_status *raft = source->raft;
    size_t before = t->used;
    for (uint32_t i = 0; i < raft->member_count && raft->level < LEVEL_HIGHEST; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        int64_t allowed = source->details[i].allowed_level;
        const char *why = allowed < 0 ? "down" : allowed < m->level ? "max_level" : "version";
        if (allowed <= raft->level)
            text_add(t, "%s %s=%s", t->used > before ? "" : "level_held_by:", m->member.name, why);
    }
    if (t->used > before)
        text_add(t, "\n");
}

/* Behind which entry a member's tree had which fingerprint, and whether this node had the same. */
static void add_tree(struct text *t, const struct status_source *source,
                     const struct raft_driver_member_status *m)
{
    bool self = m->member.id == source->identity->id;
    uint64_t index = self ? source->store->applied_index : m->report.index;
    uint64_t theirs = self ? source->store->fingerprint : m->report.fingerprint, own = theirs;
    if (index == 0)
        return;
    bool known = self || store_fingerprint_at(source->replica, index, &own);
    text_add(t, " tree_index=%" PRIu64 " fingerprint=%016" PRIx64 " agrees=%s", index, theirs,
             !known          ? "unknown"
             : own == theirs ? "yes"
                             : "no");
}

static void add_scrub(struct text *t, const struct scrub_state *scrub)
{
    char time[32] = "-";
    struct tm utc;
    if (scrub->ended_s && gmtime_r(&(time_t){(time_t)scrub->ended_s}, &utc))
        strftime(time, sizeof(time), "%Y-%m-%dT%H:%M:%SZ", &utc);
    text_add(t, "scrub_result: %s\n", scrub_result_name(scrub->result));
    text_add(t, "scrub_time: %s\n", time);
    if (scrub->running || scrub->requested_round > scrub->answered_round)
        text_add(t, "scrub_progress: %u%%\n", scrub->percent);
    else
        text_add(t, "scrub_progress: -\n");
}

size_t status_scrub(const struct scrub_state *scrub, char *out, size_t out_bytes)
{
    struct text t = {.out = out, .bytes = out_bytes};
    add_scrub(&t, scrub);
    return t.used;
}

/*
 * A member's progress with the scrub that was requested on this node, or else its last result.
 * Nothing if that is unknown, as is the progress of a member that is down.
 */
static void add_member_scrub(struct text *t, const struct status_source *source,
                             const struct raft_driver_member_status *m)
{
    bool self = m->member.id == source->identity->id;
    uint32_t result = self ? source->scrub.result : m->report.scrub_result;
    uint64_t answered = self ? source->scrub.answered_round : m->report.scrub_answered;
    if (result && answered >= source->scrub_round)
        text_add(t, " scrub=%s", scrub_result_name(result));
    else if (result && m->up)
        text_add(t, " scrub=%u%%", self ? source->scrub.percent : m->report.scrub_percent);
}

static void add_member(struct text *t, const struct status_source *source, uint32_t k)
{
    const struct raft_driver_member_status *m = &source->raft->members[k];
    /* Only the leader knows how far another log goes, but it has what that member has applied. */
    bool follows = source->raft->role != RAFT_LEADER;
    uint64_t match = follows && m->match == 0 && m->up ? m->report.index : m->match;
    text_add(t, "member.%s: %s %s match=%" PRIu64 " lag=%" PRId64 " contact_ms=%" PRId64 "\n",
             m->member.name, m->member.address, m->member.voter ? "voter" : "nonvoter", match,
             source->details[k].lag, m->contact_ms);
}

static void add_key_ids(struct text *t, const struct key_ids *keys)
{
    text_add(t, " key_ids=%s", keys ? "" : "unknown");
    for (uint32_t i = 0; keys && i < keys->count; i++) {
        struct key key = {0};
        char name[KEY_NAME_BYTES];
        memcpy(key.id, keys->list[i], KEY_ID_BYTES);
        key_name(&key, name);
        text_add(t, "%s%s", i ? "," : "", name);
    }
}

static void add_clock(struct text *t, struct member_clock clock)
{
    text_add(t, " clock=%s", member_clock_state(clock));
    if (clock.known)
        text_add(t, " clock_offset_ms=%" PRId64, clock.offset_ms);
}

static void add_replica(struct text *t, const struct status_source *source, uint32_t k)
{
    const struct raft_driver_member_status *m = &source->raft->members[k];
    text_add(t, "replica.%s: up=%s", m->member.name, m->up ? "yes" : "no");
    add_tree(t, source, m);
    add_member_scrub(t, source, m);
    add_key_ids(t, source->details[k].keys);
    add_clock(t, source->clocks->members[k]);
    if (m->up && m->report.disk_total_bytes)
        text_add(t, " disk_free_bytes=%" PRIu64 " disk_total_bytes=%" PRIu64,
                 m->report.disk_free_bytes, m->report.disk_total_bytes);
    text_add(t, "\n");
}

static void add_version(struct text *t, const struct status_source *source, uint32_t k)
{
    const char *version = source->details[k].version;
    text_add(t, "version.%s: %s\n", source->raft->members[k].member.name,
             version ? version : "unknown");
}

size_t status_format(const struct status_source *source, char *out, size_t out_bytes)
{
    const struct raft_driver_status *raft = source->raft;
    const struct raft_member *leader = leader_of(raft);
    struct text t = {.out = out, .bytes = out_bytes};
    text_add(&t, "id: %s\n", source->identity->name);
    text_add(&t, "address: %s\n", source->identity->address);
    text_add(&t, "cluster: %016" PRIx64 "\n", source->identity->cluster);
    text_add(&t, "version: %s\n", build_text);
    text_add(&t, "state: %s\n", status_role(raft));
    text_add(&t, "term: %" PRIu64 "\n", raft->term);
    text_add(&t, "leader: %s\n", leader ? leader->name : "-");
    add_quorum(&t, raft);
    text_add(&t, "elections: %" PRIu64 "\n", raft->elections);
    text_add(&t, "commit_index: %" PRIu64 "\n", raft->commit_index);
    text_add(&t, "applied_index: %" PRIu64 "\n", source->store->applied_index);
    text_add(&t, "last_index: %" PRIu64 "\n", raft->last_index);
    text_add(&t, "snapshot_index: %" PRIu64 "\n", source->snapshot_index);
    text_add(&t, "keys: %" PRIu64 "\n", source->store->keys);
    text_add(&t, "bytes: %" PRIu64 "\n", source->store->bytes);
    text_add(&t, "fingerprint: %016" PRIx64 "\n", source->store->fingerprint);
    text_add(&t, "uptime_ms: %" PRIu64 "\n", source->uptime_ms);
    text_add(&t, "health: %s\n", source->health->line);
    text_add(&t, "feature_level: %u\n", store_level(source->replica));
    text_add(&t, "access: %s\n", source->access);
    text_add(&t, "lock_lease_ms: %" PRIu32 "\n", source->lock_lease_ms);
    add_scrub(&t, &source->scrub);
    text_add(&t, "stored_bytes: %" PRIu64 "\n", store_stored_bytes(source->replica));
    status_add_process(&t);
    text_add(&t, "history: %s\n", source->history);
    text_add(&t, "consistency: %s\n", source->consistency);
    text_add(&t, "fallback: %s\n", source->falls_back ? "yes" : "no");
    status_add_stalls(&t, source->stalls);
    status_add_timeouts(&t, source->timing_out);
    text_add(&t, "catching_up: %s\n", source->catching_up ? "yes" : "no");
    status_add_condition(&t, source->health->condition);
    add_standbys(&t, raft);
    add_level_holders(&t, source);
    for (uint32_t i = 0; i < raft->member_count; i++)
        if (!is_successor(raft, i))
            add_member(&t, source, i);
    for (uint32_t i = 0; i < raft->member_count; i++)
        if (!is_successor(raft, i))
            add_replica(&t, source, i);
    for (uint32_t i = 0; i < raft->member_count; i++)
        if (!is_successor(raft, i))
            add_version(&t, source, i);
    return t.used;
}

size_t status_leader(const struct raft_driver_status *raft, char *out, size_t out_bytes)
{
    const struct raft_member *leader = leader_of(raft);
    struct text t = {.out = out, .bytes = out_bytes};
    if (leader)
        text_add(&t, "%s %s\n", leader->name, leader->address);
    return t.used;
}

bool status_member(const struct raft_driver_status *raft, unsigned k, char *name, size_t name_bytes,
                   char *text, size_t text_bytes)
{
    uint32_t i = 0;
    while (i < raft->member_count && (is_successor(raft, i) || k-- > 0))
        i++;
    if (i >= raft->member_count)
        return false;
    const struct raft_member *m = &raft->members[i].member;
    snprintf(name, name_bytes, "%s", m->name);
    snprintf(text, text_bytes, "%s %s", m->address, m->voter ? "voter" : "nonvoter");
    return true;
}
