/* SPDX-License-Identifier: MIT */
#include "node/status/status_facts.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/thread.h"
#include "disk/file.h"
#include "disk/keep_free.h"
#include "disk/space.h"
#include "node/clients/clients.h"
#include "node/duties/duties.h"
#include "node/fallback.h"
#include "node/history/recorder.h"
#include "node/node_state.h"
#include "node/repair/integrity.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "node/status/metrics.h"
#include "node/status/status.h"
#include "node/status/status_state.h"

/* `raftfsctl wait` must not take a suspended fallback for one that has ended. */
static uint8_t stalls_of(struct node *n, const struct raft_driver_status *raft)
{
    return progress_watch_stalls(n, raft) | (node_fallback_is_suspended(n) ? RAFT_STALL_READS : 0);
}

size_t status_facts_status(void *ctx, char *out, size_t out_bytes)
{
    debug_assert_thread("loop");
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    struct store_totals totals;
    store_totals(n->store, &totals);
    struct health health;
    char access[KEYRING_TEXT_BYTES];
    health_watch_line(n, raft, &health);
    keyring_describe(n->options->keyring, access);
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(n->driver, raft, details);
    struct clock_skew clocks;
    clock_watch_skew(n, raft, &clocks);
    struct status_source source = {.identity = &n->dir.identity,
                                   .details = details,
                                   .clocks = &clocks,
                                   .raft = raft,
                                   .store = &totals,
                                   .replica = n->store,
                                   .snapshot_index = snapshots_newest(n->catchup->snapshots).index,
                                   .uptime_ms = (clock_mono_us() - n->started_us) / 1000,
                                   .lock_lease_ms = n->options->lock_lease_ms,
                                   .scrub = scrubber_state(n->integrity->scrubber),
                                   .scrub_round = n->integrity->round,
                                   .health = &health,
                                   .stalls = stalls_of(n, raft),
                                   .timing_out = timeouts_found(&n->status->timeouts.timeouts),
                                   .history = recorder_state(n->recorder),
                                   .consistency = consistency_name(n->options->consistency),
                                   .falls_back = node_fallback(n) == BACKEND_FALLBACK_ACTIVE,
                                   .catching_up = !n->status->progress.caught_up,
                                   .access = access};
    size_t used = status_format(&source, out, out_bytes);
    memory_free(raft);
    return used;
}

/* The smallest of the best majority's disks, as far as they have reported. */
static uint64_t majority_free_bytes(const struct raft_driver_status *raft, uint64_t own_bytes)
{
    uint64_t best[RAFT_MAX_MEMBERS]; /* largest first */
    uint32_t count = 0, voters = 0;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        voters += m->member.voter;
        if (!m->member.voter || m->report_ms < 0 || m->report.disk_total_bytes == 0)
            continue;
        uint32_t at = count++;
        for (; at > 0 && best[at - 1] < m->report.disk_free_bytes; at--)
            best[at] = best[at - 1];
        best[at] = m->report.disk_free_bytes;
    }
    uint32_t majority = voters / 2 + 1;
    return voters > 1 && count >= majority ? best[majority - 1] : own_bytes;
}

uint64_t status_facts_free_bytes(void *ctx)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    uint64_t bytes = majority_free_bytes(raft, disk_space(n->dir.path).free_bytes);
    memory_free(raft);
    return min_of(space_writable(bytes, store_stored_bytes(n->store)), keep_free_writable());
}

size_t status_facts_metrics(void *ctx, const struct op_stats *op_stats, char *out, size_t out_bytes)
{
    debug_assert_thread("loop");
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    struct store_totals totals;
    struct histogram log_took;
    struct health health;
    health_watch_line(n, raft, &health);
    store_totals(n->store, &totals);
    raft_driver_log_took(n->driver, &log_took);
    struct snapshot snapshot = snapshots_newest(n->catchup->snapshots);
    struct clients_counts clients =
        n->clients ? clients_counts(n->clients) : (struct clients_counts){0};
    struct array volumes = fleet_watch_shown(&n->status->fleet);
    struct clock_skew clocks;
    clock_watch_skew(n, raft, &clocks);
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(n->driver, raft, details);
    const struct details *own = raft_net_details(raft_driver_net(n->driver), n->dir.identity.id);
    struct metrics_source source = {.identity = &n->dir.identity,
                                    .details = details,
                                    .own_keys = &own->keys,
                                    .raft = raft,
                                    .store = &totals,
                                    .snapshot = &snapshot,
                                    .health = health.condition,
                                    .falls_back = node_fallback(n) == BACKEND_FALLBACK_ACTIVE,
                                    .stalls = stalls_of(n, raft),
                                    .timing_out = timeouts_found(&n->status->timeouts.timeouts),
                                    .level = store_level(n->store),
                                    .uptime_ms = (clock_mono_us() - n->started_us) / 1000,
                                    .log_bytes = raft_driver_log_bytes(n->driver),
                                    .disk = disk_space(n->dir.path),
                                    .journal = n->journal,
                                    .stored_bytes = store_stored_bytes(n->store),
                                    .writable_bytes = status_facts_free_bytes(n),
                                    .changes_took = changes_took(n->requests->changes),
                                    .log_took = &log_took,
                                    .history = recorder_usage(n->recorder),
                                    .overdue_rewrites = n->duties->rewrites.ended,
                                    .scrub = scrubber_state(n->integrity->scrubber),
                                    .clients = n->clients ? &clients : NULL,
                                    .clocks = &clocks,
                                    .volumes = &volumes,
                                    .fuse = op_stats};
    size_t used = metrics_format(&source, out, out_bytes);
    array_free(&volumes);
    memory_free(raft);
    return used;
}
