/* SPDX-License-Identifier: MIT */
/* backend.c - what the mount asks for: each request to the part of the node that answers it. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/memory.h"
#include "base/space.h"
#include "node/node_state.h"
#include "node/status/metrics.h"
#include "node/status/status.h"
#include "store/tables/tree.h"

/* A leader with a lease, or who has its grant, knows what is newest. */
static bool backend_is_current(void *ctx)
{
    struct node *n = ctx;
    uint64_t index;
    return n->options->consistency == CONSISTENCY_LOCAL ||
           (changes_session(n->changes) && raft_driver_read_now(n->driver, &index) &&
            index <= store_applied_index(n->store));
}

/* A member has applied the configuration that added it, and so all that came before. */
static enum backend_fallback backend_fallback(void *ctx)
{
    struct node *n = ctx;
    if (n->options->consistency != CONSISTENCY_FALLBACK || n->dir.state != DATADIR_MEMBER ||
        store_applied_index(n->store) == 0 || !node_replica_is_sound(n))
        return BACKEND_FALLBACK_NEVER;
    return barriers_lack_quorum(n->barriers, clock_mono_us()) ? BACKEND_FALLBACK_ACTIVE
                                                              : BACKEND_FALLBACK_READY;
}

static bool backend_has_leader(void *ctx)
{
    struct node *n = ctx;
    return raft_driver_leader(n->driver) != 0;
}

static void backend_barrier(void *ctx, struct backend_barrier *barrier)
{
    struct node *n = ctx;
    if (barrier->need_repaired)
        node_check_corruption(n);
    node_rerun(n);
    if (barrier->held_lock)
        lock_checks_submit(&n->lock_checks, barrier, n->dir.identity.id);
    else
        barriers_submit(n->barriers, barrier);
}

static void backend_change(void *ctx, struct backend_change *change)
{
    struct node *n = ctx;
    node_rerun(n);
    if (store_is_suspect(n->store) &&
        !n->repairing) { /* during a repair it waits for the snapshot */
        buf_unref(change->command);
        change->command = NULL;
        change->done(change, -EROFS, NULL);
        return;
    }
    changes_submit(n->changes, change);
}

/* Who carries it out; NULL: the snapshot thread. */
static struct orders *orders_for(struct node *n, const struct backend_order *order)
{
    switch (order->kind) {
    case BACKEND_ORDER_TRANSFER:
        return &n->leader_transfer.orders;
    case BACKEND_ORDER_MEMBER:
    case BACKEND_ORDER_REMOVE:
    case BACKEND_ORDER_ADD:
        return members_orders(n->members);
    case BACKEND_ORDER_CONNECTIONS:
    case BACKEND_ORDER_SCRUB:
    case BACKEND_ORDER_SNAPSHOT:
        break;
    }
    return NULL;
}

static void backend_order(void *ctx, struct backend_order *order)
{
    struct node *n = ctx;
    struct orders *orders = orders_for(n, order);
    node_rerun(n);
    if (order->kind == BACKEND_ORDER_SCRUB) {
        node_scrub_cluster(n);
        order->done(order, 0);
        return;
    }
    if (order->kind == BACKEND_ORDER_CONNECTIONS) {
        survey_start(n, order);
        return;
    }
    if (!orders) {
        snapshots_order(n->snapshots, order);
        return;
    }
    if (n->claimed && orders == members_orders(n->members)) {
        order->done(order, -EROFS);
        return;
    }
    orders_add(orders, order);
}

static void backend_cancel_barrier(void *ctx, struct backend_barrier *barrier)
{
    struct node *n = ctx;
    if (barrier->held_lock)
        lock_checks_cancel(&n->lock_checks, barrier);
    else
        barriers_cancel(barrier);
}

static void backend_cancel_change(void *ctx, struct backend_change *change)
{
    struct node *n = ctx;
    node_rerun(n); /* it frees a slot of the window */
    changes_cancel(n->changes, change);
}

static void backend_cancel_order(void *ctx, struct backend_order *order)
{
    struct node *n = ctx;
    node_rerun(n); /* the next order's turn may have come */
    if (orders_for(n, order))
        orders_cancel(order);
    else if (order->kind == BACKEND_ORDER_CONNECTIONS)
        survey_cancel(n, order);
    else
        snapshots_cancel(n->snapshots, order);
}

static uint64_t backend_session(void *ctx)
{
    struct node *n = ctx;
    return changes_session(n->changes);
}

static struct bulk_contention backend_bulk_contention(void *ctx)
{
    struct node *n = ctx;
    return (struct bulk_contention){.small_us = n->small_changes.last_us,
                                    .is_throttled = n->is_throttled};
}

static size_t backend_status_text(void *ctx, char *out, size_t out_bytes)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    struct store_totals totals;
    store_totals(n->store, &totals);
    char health[HEALTH_BYTES], access[KEYRING_TEXT_BYTES];
    node_health(n, raft, health);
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
                                   .snapshot_index = snapshots_newest(n->snapshots).index,
                                   .uptime_ms = (clock_mono_us() - n->started_us) / 1000,
                                   .lock_lease_ms = n->options->lock_lease_ms,
                                   .scrub = scrubber_state(n->integrity.scrubber),
                                   .scrub_round = n->integrity.round,
                                   .health = health,
                                   .stalls = progress_watch_stalls(n, raft),
                                   .history = recorder_state(n->recorder),
                                   .consistency = consistency_name(n->options->consistency),
                                   .falls_back = backend_fallback(n) == BACKEND_FALLBACK_ACTIVE,
                                   .access = access};
    size_t used = status_format(&source, out, out_bytes);
    memory_free(raft);
    return used;
}

static size_t backend_leader_text(void *ctx, char *out, size_t out_bytes)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    size_t used = status_leader(raft, out, out_bytes);
    memory_free(raft);
    return used;
}

static size_t backend_snapshot_text(void *ctx, char *out, size_t out_bytes)
{
    struct node *n = ctx;
    return snapshots_text(n->snapshots, out, out_bytes);
}

static size_t backend_scrub_text(void *ctx, char *out, size_t out_bytes)
{
    struct node *n = ctx;
    struct scrub_state scrub = scrubber_state(n->integrity.scrubber);
    return status_scrub(&scrub, out, out_bytes);
}

static bool backend_member(void *ctx, unsigned k, char *name, size_t name_bytes, char *text,
                           size_t text_bytes)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    bool found = status_member(raft, k, name, name_bytes, text, text_bytes);
    memory_free(raft);
    return found;
}

static bool backend_writer(void *ctx, uint64_t writer, char *name, size_t name_bytes)
{
    struct raft_driver_status *raft = node_raft_status(ctx);
    uint32_t i = 0;
    while (i < raft->member_count && tree_writer(raft->members[i].member.id) != writer)
        i++;
    bool found = writer && i < raft->member_count;
    if (found)
        snprintf(name, name_bytes, "%s", raft->members[i].member.name);
    memory_free(raft);
    return found;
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

static uint64_t backend_free_bytes(void *ctx)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    uint64_t bytes = majority_free_bytes(raft, disk_space(n->dir.path).free_bytes);
    memory_free(raft);
    return space_writable(bytes, store_stored_bytes(n->store));
}

static size_t backend_metrics_text(void *ctx, const struct op_stats *op_stats, char *out,
                                   size_t out_bytes)
{
    struct node *n = ctx;
    struct raft_driver_status *raft = node_raft_status(n);
    struct store_totals totals;
    struct histogram log_took;
    char health[HEALTH_BYTES];
    node_health(n, raft, health);
    store_totals(n->store, &totals);
    raft_driver_log_took(n->driver, &log_took);
    struct snapshot snapshot = snapshots_newest(n->snapshots);
    struct clients_counts clients =
        n->clients ? clients_counts(n->clients) : (struct clients_counts){0};
    struct array volumes = fleet_watch_shown(&n->fleet_watch);
    struct clock_skew clocks;
    clock_watch_skew(n, raft, &clocks);
    struct metrics_source source = {.identity = &n->dir.identity,
                                    .raft = raft,
                                    .store = &totals,
                                    .snapshot = &snapshot,
                                    .healthy = strcmp(health, "ok") == 0,
                                    .falls_back = backend_fallback(n) == BACKEND_FALLBACK_ACTIVE,
                                    .stalls = progress_watch_stalls(n, raft),
                                    .level = store_level(n->store),
                                    .uptime_ms = (clock_mono_us() - n->started_us) / 1000,
                                    .log_bytes = raft_driver_log_bytes(n->driver),
                                    .disk = disk_space(n->dir.path),
                                    .stored_bytes = store_stored_bytes(n->store),
                                    .writable_bytes = backend_free_bytes(n),
                                    .changes_took = changes_took(n->changes),
                                    .log_took = &log_took,
                                    .history = recorder_usage(n->recorder),
                                    .overdue_rewrites = n->overdue.ended,
                                    .scrub = scrubber_state(n->integrity.scrubber),
                                    .clients = n->clients ? &clients : NULL,
                                    .clocks = &clocks,
                                    .volumes = &volumes,
                                    .fuse = op_stats};
    size_t used = metrics_format(&source, out, out_bytes);
    array_free(&volumes);
    memory_free(raft);
    return used;
}

static int backend_read_history(void *ctx, const struct history_query *query, struct array *text)
{
    struct node *n = ctx;
    return recorder_read(n->recorder, query, text);
}

struct backend node_backend(struct node *n)
{
    return (struct backend){.ctx = n,
                            .store = n->store,
                            .is_current = backend_is_current,
                            .fallback = backend_fallback,
                            .has_leader = backend_has_leader,
                            .barrier = backend_barrier,
                            .change = backend_change,
                            .order = backend_order,
                            .cancel_barrier = backend_cancel_barrier,
                            .cancel_change = backend_cancel_change,
                            .cancel_order = backend_cancel_order,
                            .session = backend_session,
                            .bulk_contention = backend_bulk_contention,
                            .status_text = backend_status_text,
                            .leader_text = backend_leader_text,
                            .snapshot_text = backend_snapshot_text,
                            .scrub_text = backend_scrub_text,
                            .history = snapshots_history(n->snapshots),
                            .metrics_text = backend_metrics_text,
                            .member = backend_member,
                            .writer = backend_writer,
                            .read_history = n->recorder ? backend_read_history : NULL,
                            .free_bytes = backend_free_bytes,
                            .timeout_ms = n->options->timeout_ms};
}
