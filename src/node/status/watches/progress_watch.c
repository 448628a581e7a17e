/* SPDX-License-Identifier: MIT */
#include "node/status/watches/progress_watch.h"

#include <errno.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "formats/deadlines.h"
#include "node/applier.h"
#include "node/duties/duties.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "node/status/status_state.h"
#include "store/sqlite/vfs.h"

enum {
    SAMPLE_US = 200 * 1000,
    WORKING_US = 12 * 1000, /* of processor time, in however many samples: it may get little */
    RESIGNED_US = 10 * 1000 * 1000, /* so long health: says why this node stepped down */
    PROBE_EVERY_US = 10 * 1000 * 1000,
    PROBE_BYTES = 16 * 1024, /* more than a jumbo frame */
};

static bool is_lack_of_space(int error)
{
    return error == -ENOSPC || error == -EDQUOT;
}

/* ---- Sampling ---- */

/* True if it is working on entries that were committed at the previous sample already. */
static bool sample_applying(struct node *n, const struct raft_driver_progress *raft,
                            uint64_t now_us)
{
    struct progress_watch *w = &n->status->progress;
    uint64_t applied = store_applied_index(n->store), cpu_us = applier_cpu_us(n->applier);
    struct stall_sample sample = {.waits = raft->unapplied, .advanced = applied + vfs_transfers()};
    bool failing = applier_error(n->applier) != 0; /* which is reported by itself */
    bool works = sample.advanced != w->applying.last.advanced || cpu_us >= w->cpu_us + WORKING_US;
    bool backlog = applied < w->commit_index;
    stall_observe(&w->applying, sample, now_us);
    if (works || failing)
        stall_excuse(&w->applying);
    if (works)
        w->cpu_us = cpu_us;
    w->commit_index = raft->commit_index;
    return backlog && works && !failing;
}

static void sample_requests(struct node *n, const struct raft_driver_progress *raft,
                            bool catching_up, uint64_t now_us)
{
    struct progress_watch *w = &n->status->progress;
    struct mount *mount = n->mount;
    stall_observe(&w->queries, stall_sample_oldest(mount ? mount_oldest_query(mount) : 0), now_us);
    /* An election is no progress: if each leader stalls in turn, the time must add up. */
    if (n->status->quorum.leader == 0 && n->status->quorum.lost_since_us == 0)
        return;
    stall_observe(&w->changes, changes_progress(n->requests->changes), now_us);
    stall_observe(&w->reads, barriers_progress(n->requests->barriers), now_us);
    if (catching_up || raft->in_transit || n->status->quorum.leader == 0 ||
        fetching_is_needed(n->catchup->fetching, now_us)) {
        stall_excuse(&w->changes);
        stall_excuse(&w->reads);
    }
    bool uploads = w->changes.has_work && raft_driver_upload_advances(n->driver);
    if (uploads)
        stall_excuse(&w->changes);
    timeout_watch_sample(n, raft, uploads, now_us);
}

static void sample_leading(struct node *n, const struct raft_driver_progress *raft, uint64_t now_us)
{
    struct progress_watch *w = &n->status->progress;
    struct stall_sample commits = {.waits = raft->uncommitted, .advanced = raft->commit_index};
    stall_observe(&w->commits, commits, now_us);
    if (raft->in_transit)
        stall_excuse(&w->commits);
    stall_observe(&w->expiry, file_expiry_progress(&n->duties->files), now_us);
    stall_observe(&w->leases, lock_lease_expiry_progress(&n->duties->leases), now_us);
    if (!raft_driver_leads(n->driver)) {
        stall_excuse(&w->expiry);
        stall_excuse(&w->leases);
    }
}

static uint8_t own_stalls(const struct node *n)
{
    const struct progress_watch *w = &n->status->progress;
    int error = applier_error(n->applier);
    uint8_t stalls = 0;
    if (error ? !is_lack_of_space(error) : stall_has_lasted(&w->applying, STALL_APPLYING_S))
        stalls |= RAFT_STALL_APPLYING;
    if (stall_has_lasted(&w->commits, STALL_S))
        stalls |= RAFT_STALL_COMMITS;
    if (stall_has_lasted(&w->expiry, STALL_S) || stall_has_lasted(&w->leases, STALL_S))
        stalls |= RAFT_STALL_HOUSEKEEPING;
    if (stall_has_lasted(&w->changes, STALL_S))
        stalls |= RAFT_STALL_CHANGES;
    if (stall_has_lasted(&w->reads, STALL_S) || stall_has_lasted(&w->queries, STALL_S))
        stalls |= RAFT_STALL_READS;
    return stalls;
}

static bool has_caught_up(struct node *n, uint64_t now_us)
{
    if (fetching_is_needed(n->catchup->fetching, now_us))
        return false;
    if (n->status->progress.caught_up || raft_driver_leads(n->driver))
        return true;
    return changes_session(n->requests->changes) &&
           store_applied_index(n->store) >= raft_driver_leader_applied_index(n->driver);
}

/* ---- The probe ---- */

static void on_probed(struct backend_change *change, int status, const struct store_result *result)
{
    (void)change, (void)status, (void)result;
}

/* A write to an inode that never exists. */
static void probe(struct node *n, uint64_t now_us)
{
    static const uint8_t padding[PROBE_BYTES];
    struct progress_watch *w = &n->status->progress;
    if (w->probe.command || n->stopping || (w->probed_us && now_us < w->probed_us + PROBE_EVERY_US))
        return;
    struct command write = {
        .op = COMMAND_WRITE, .ino = INT64_MAX, .data = padding, .data_bytes = PROBE_BYTES};
    w->probed_us = now_us;
    w->probe = (struct backend_change){.command = command_encode(&write), .done = on_probed};
    changes_submit(n->requests->changes, &w->probe);
}

void progress_watch_close(struct node *n)
{
    if (n->status->progress.probe.command)
        changes_cancel(n->requests->changes, &n->status->progress.probe);
}

/* ---- Reporting ---- */

struct stall_facts progress_watch_facts(struct node *n, const struct raft_driver_status *raft,
                                        const struct member_details *details)
{
    const struct progress_watch *w = &n->status->progress;
    return (struct stall_facts){.self = n->dir.identity.id,
                                .raft = raft,
                                .details = details,
                                .data_dir = n->dir.path,
                                .apply_error = applier_error(n->applier),
                                .timing_out = timeouts_worst(&n->status->timeouts.timeouts),
                                .bottleneck = timeout_watch_bottleneck(&n->status->timeouts),
                                .resigned = w->resigned_us &&
                                            clock_mono_us() < w->resigned_us + RESIGNED_US};
}

uint8_t progress_watch_stalls(struct node *n, const struct raft_driver_status *raft)
{
    struct member_details details[RAFT_MAX_MEMBERS];
    uint8_t stalls = applier_error(n->applier) ? RAFT_STALL_APPLYING : 0;
    raft_driver_member_details(n->driver, raft, details);
    for (uint32_t i = 0; i < raft->member_count; i++) {
        bool self = raft->members[i].member.id == n->dir.identity.id;
        stalls |= details[i].stalls & (self ? RAFT_STALLS : RAFT_STALL_COMMITS);
    }
    return stalls;
}

static void log_stall(struct node *n)
{
    char line[HEALTH_BYTES];
    struct text t = {.out = line, .bytes = sizeof(line)};
    struct member_details details[RAFT_MAX_MEMBERS];
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    raft_driver_member_details(n->driver, raft, details);
    struct stall_facts facts = progress_watch_facts(n, raft, details);
    /* The applier logs its own errors. */
    if (!facts.apply_error &&
        (stall_add_applying(&facts, &t) != HEALTH_OK || stall_add_other(&facts, &t) != HEALTH_OK))
        report_warn("%s", line);
    memory_free(raft);
}

static void log_timeouts(struct node *n)
{
    char line[HEALTH_BYTES];
    struct text t = {.out = line, .bytes = sizeof(line)};
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    struct stall_facts facts = progress_watch_facts(n, raft, NULL);
    bool time_out = !facts.timing_out.partly && stall_add_timeouts(&facts, &t);
    timeouts_log(&n->status->timeouts.timeouts, time_out ? line : NULL);
    memory_free(raft);
}

static void announce_troubles(struct node *n)
{
    const struct timeouts *timeouts = &n->status->timeouts.timeouts;
    bool time_out = timing_out_any(timeouts_found(timeouts));
    bool log_error = raft_driver_log_error(n->driver).name != NULL;
    bool lost_files = n->identity->directory.loss != LOST_NOTHING;
    bool install = fetching_keeps_failing(n->catchup->fetching, clock_mono_us());
    bool behind = !n->status->progress.caught_up;
    /* A stall has a line that says more. */
    if (time_out != timeouts->logged && !(time_out && own_stalls(n)))
        log_timeouts(n);
    raft_net_set_troubles(raft_driver_net(n->driver),
                          (time_out ? TROUBLE_TIMEOUTS : 0) | (log_error ? TROUBLE_LOG_ERROR : 0) |
                              (lost_files ? TROUBLE_LOST_FILES : 0) |
                              (install ? TROUBLE_INSTALL : 0) | (behind ? TROUBLE_BEHIND : 0) |
                              (n->catchup->room.missing_bytes ? TROUBLE_NO_ROOM : 0));
}

static void log_resignation(struct node *n, struct raft_resignation last, uint64_t now_us)
{
    n->status->progress.resignations = last.count;
    if (last.cause == RAFT_STALL_COMMITS) {
        n->status->progress.resigned_us = now_us;
        report_warn("%s", stall_resigned_text);
    } else if (last.cause == RAFT_STALL_CHANGES) {
        report_warn("transferring leadership, because the other voters' changes do not reach this "
                    "node. Check its network, and any proxy in front of it");
    } else {
        report_warn("transferring leadership, because this node's %s is stalled",
                    last.cause & RAFT_STALL_APPLYING ? "applying" : "housekeeping");
    }
}

static void announce(struct node *n, uint8_t members)
{
    struct progress_watch *w = &n->status->progress;
    if (!w->members)
        log_stall(n);
    else if (!members && !progress_watch_facts(n, NULL, NULL).resigned)
        report_info("no work is stalled any more");
    w->members = members;
    raft_driver_report_soon(n->driver);
    node_announce_status(n);
}

void progress_watch_pump(struct node *n, uint64_t now_us)
{
    struct progress_watch *w = &n->status->progress;
    if (w->caught_up != has_caught_up(n, now_us)) {
        w->caught_up = !w->caught_up;
        announce_troubles(n);
        node_announce_status(n);
    }
    if (now_us < w->sampled_us + SAMPLE_US)
        return;
    w->sampled_us = now_us;
    struct raft_driver_progress raft = raft_driver_progress(n->driver);
    bool catching_up = sample_applying(n, &raft, now_us);
    sample_requests(n, &raft, catching_up, now_us);
    sample_leading(n, &raft, now_us);
    raft_driver_set_stalls(n->driver, own_stalls(n));

    raft = raft_driver_progress(n->driver);
    if (raft.resignation.count != w->resignations)
        log_resignation(n, raft.resignation, now_us);
    if (raft.stalls != w->members)
        announce(n, raft.stalls);
    announce_troubles(n);
    if (raft.lost_forward)
        probe(n, now_us);
}
