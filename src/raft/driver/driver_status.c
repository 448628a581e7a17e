/* SPDX-License-Identifier: MIT */
/* driver_status.c - what the core, the log and the net report of themselves and of the members. */
#include "base/clock.h"
#include "base/memory.h"
#include "formats/deadlines.h"
#include "raft/driver/driver_state.h"

enum { REFUSES_MS = 3000 }; /* a node without a leader asks at least twice in that time */
enum { UNREADABLE_US = 60 * 1000 * 1000 };
enum { SILENT_MS = 2 * RAFT_DRIVER_ELECTION_US / 1000 };
enum { REPORT_AGE_MS = RAFT_NET_REPORT_MS + 1000 }; /* how far a report may lag behind the facts */

/* A leader that cannot read an entry for a member transfers leadership, and stops reading. */
static bool is_log_unreadable(const struct raft_driver *d)
{
    return d->apply_unreadable ||
           (d->unreadable_us && clock_mono_us() < d->unreadable_us + UNREADABLE_US);
}

raft_id raft_driver_leader(const struct raft_driver *d)
{
    return raft_leader(d->core);
}

bool raft_driver_leads(const struct raft_driver *d)
{
    return raft_role(d->core) == RAFT_LEADER;
}

uint64_t raft_driver_quorum_silence_us(const struct raft_driver *d)
{
    return raft_quorum_silence_us(d->core, clock_boot_us());
}

uint64_t raft_driver_leader_applied_index(struct raft_driver *d)
{
    raft_id leader = raft_leader(d->core);
    const struct member_heard *heard = leader ? raft_driver_heard(d, leader) : NULL;
    return heard ? heard->report.index : UINT64_MAX;
}

uint64_t raft_driver_settled_last_index(const struct raft_driver *d)
{
    bool settled = raft_driver_leads(d) &&
                   raft_term_at(d->core, raft_commit_index(d->core)) == raft_term(d->core);
    return settled ? raft_last_index(d->core) : 0;
}

uint64_t raft_driver_log_old_index(const struct raft_driver *d)
{
    return raft_log_old_index(d->log);
}

uint64_t raft_driver_log_bytes(const struct raft_driver *d)
{
    return raft_log_bytes(d->log);
}

uint64_t raft_driver_unapplied_bytes(const struct raft_driver *d)
{
    return raft_bytes_behind(d->core, d->applied_index);
}

void raft_driver_log_took(const struct raft_driver *d, struct histogram *out)
{
    raft_log_took(d->log, out);
}

uint64_t raft_driver_commit_index(const struct raft_driver *d)
{
    return raft_commit_index(d->core);
}

uint64_t raft_driver_least_match(struct raft_driver *d, uint64_t contact_us, bool unheard)
{
    const struct raft_config *config = raft_config(d->core, NULL);
    uint64_t now_us = clock_boot_us(), least = UINT64_MAX;
    for (uint32_t i = 0; raft_role(d->core) == RAFT_LEADER && i < config->count; i++) {
        if (config->members[i].id == d->identity.id)
            continue;
        struct raft_peer_status s = raft_peer_status(d->core, config->members[i].id, now_us);
        bool counts = s.contact_us == UINT64_MAX ? unheard : s.contact_us <= contact_us;
        if (counts && s.match < least)
            least = s.match;
    }
    return least;
}

uint64_t raft_driver_catching_up_index(const struct raft_driver *d)
{
    return raft_catching_up_index(d->core);
}

static uint64_t since_ms(uint64_t at_us, uint64_t now_us)
{
    return at_us < now_us ? (now_us - at_us) / 1000 : 0;
}

/*
 * Followers send each other nothing that needs an answer, so only the leader notices a hung member.
 * Its report lists the members that answer. One that has just joined or restarted may be missing
 * only because the report is older than that.
 */
static bool leader_misses(const struct raft_driver *d, const struct member_heard *heard,
                          uint64_t now_us)
{
    raft_id leader = raft_leader(d->core);
    if (leader == 0 || leader == d->identity.id || heard->down_us ||
        since_ms(heard->up_us, now_us) < REPORT_AGE_MS)
        return false;
    const struct details *report = raft_net_details(d->net, leader);
    if (!report || report->lags.term != raft_term(d->core))
        return false;
    for (uint32_t i = 0; i < report->lags.count; i++)
        if (report->lags.members[i] == heard->id)
            return false;
    return true;
}

static void member_status(struct raft_driver *d, const struct raft_member *m, uint64_t now_us,
                          struct raft_driver_member_status *out)
{
    struct member_heard *heard = raft_driver_heard(d, m->id);
    struct raft_peer_status peer = raft_peer_status(d->core, m->id, now_us);
    *out = (struct raft_driver_member_status){.member = *m,
                                              .contact_ms = -1,
                                              .disk = peer.disk,
                                              .stalls = peer.stalls & RAFT_STALLS,
                                              .report_ms = -1,
                                              .level = heard ? heard->level : -1};
    if (heard && heard->report_us) {
        out->report = heard->report;
        out->report_ms = (int64_t)since_ms(heard->report_us, now_us);
    }
    if (m->id == d->identity.id) {
        out->match = raft_durable_index(d->core);
        out->contact_ms = 0;
        /* The core's clock is that of its last step, and an only member has no timer to step it. */
        out->disk.stalled |=
            d->disk.waits && since_ms(d->disk.since_us, now_us) >= OWN_DISK_STALLED_MS;
        out->up = true;
        return;
    }
    out->match = peer.match;
    out->needs_snapshot = peer.snapshot;
    if (!heard)
        return;
    if (heard->at_us)
        out->contact_ms = (int64_t)since_ms(heard->at_us, now_us);
    /* The kernel of a hung daemon keeps its connections open. */
    uint64_t silent_ms = peer.silence_us / 1000;
    if (raft_leader(d->core) == 0 && heard->asked_us)
        silent_ms = since_ms(heard->asked_us, now_us);
    out->leader_misses = leader_misses(d, heard, now_us);
    heard->missed_us = !out->leader_misses ? 0 : heard->missed_us ? heard->missed_us : now_us;
    if (out->leader_misses)
        silent_ms = SILENT_MS + since_ms(heard->missed_us, now_us);
    out->up = heard->down_us == 0 && silent_ms < SILENT_MS;
    out->lost_data = heard->lost_data;
    out->refuses_vote = heard->refused_us && since_ms(heard->refused_us, now_us) < REFUSES_MS;
    if (!out->up)
        out->down_ms = heard->down_us ? since_ms(heard->down_us, now_us) : silent_ms;
}

struct raft_driver_status *raft_driver_status(struct raft_driver *d)
{
    struct raft_driver_status *out = memory_alloc(sizeof(*out));
    uint64_t now_us = clock_boot_us();
    uint64_t config_index = 0;
    const struct raft_config *config = raft_config(d->core, &config_index);
    const struct raft_member *self = raft_config_find(config, d->identity.id);
    *out = (struct raft_driver_status){
        .role = raft_role(d->core),
        .voter = self && (self->voter || self->voter_out),
        .quorum = raft_has_quorum(d->core, now_us),
        .log_unreadable = is_log_unreadable(d),
        .term = raft_term(d->core),
        .leader = raft_leader(d->core),
        .elections = raft_elections(d->core),
        .read_requests = raft_read_requests(d->core),
        .commit_index = raft_commit_index(d->core),
        .last_index = raft_last_index(d->core),
        .base_index = raft_base_index(d->core),
        .config_committed = config_index <= raft_commit_index(d->core),
        .level = config->level,
        .voter_limit = config->voter_limit,
        .remove_after_s = config->remove_after_s,
        .bad_inputs = raft_net_bad_inputs(d->net),
        .refusals = raft_net_refusals(d->net),
        .member_count = config->count,
    };
    for (uint32_t i = 0; i < config->count; i++)
        member_status(d, &config->members[i], now_us, &out->members[i]);
    return out;
}
