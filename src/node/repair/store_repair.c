/* SPDX-License-Identifier: MIT */
#include "node/repair/store_repair.h"

#include <assert.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "node/node_state.h"
#include "node/repair/integrity.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "store/snapshot/evict.h"

/* ---- The state ---- */

bool store_repair_is_running(const struct node *n)
{
    return n->repair->state != REPAIR_NONE;
}

bool store_repair_has_evicted(const struct node *n)
{
    return n->repair->state == REPAIR_REFILLING || store_has_evicted(n->store);
}

bool store_repair_is_sound(const struct node *n)
{
    return replica_applies(n->integrity->state) && !store_is_suspect(n->store) &&
           !store_repair_has_evicted(n);
}

/* ---- Sources ---- */

bool store_repair_has_source(const struct node *n, const struct raft_driver_status *raft)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        if (m->member.id != n->dir.identity.id && m->up && !m->needs_snapshot &&
            !scrub_found_corruption(m->report.scrub_result))
            return true;
    }
    return false;
}

/*
 * An outvoted node may instead be the last to hold writes that the majority has lost. The leader's
 * first appends show that (raft/core/amnesia.c), so they get time to arrive before any snapshot.
 */
bool store_repair_allows_source(void *ctx, const struct raft_driver_status *raft, raft_id member)
{
    enum { FIRST_APPENDS_US = 1000 * 1000 };
    struct node *n = ctx;
    const struct majority *majority = &n->integrity->verdict.majority;
    if (majority->count && clock_mono_us() < n->repair->started_us + FIRST_APPENDS_US)
        return false;
    struct replicas replicas = node_replicas(n, raft);
    return divergence_allows_source(&replicas, majority, member);
}

bool store_repair_may_take_snapshot(void *ctx)
{
    return !store_repair_is_running(ctx) && !evidence_needs_repair(node_evidence(ctx));
}

/* ---- Beginning and ending ---- */

/* False: no repair runs, since there is no majority that could supply a snapshot. */
static bool begin(struct node *n)
{
    struct store_repair *repair = n->repair;
    struct raft_driver_status *status = raft_driver_status(n->driver);
    bool can = status->quorum && status->member_count > 1 &&
               (!store_repair_is_sound(n) || store_repair_has_source(n, status));
    memory_free(status);
    if (!can)
        return store_repair_is_running(n);
    barriers_corrupt(n->requests->barriers);
    bool was_running = store_repair_is_running(n);
    repair_step(&repair->state,
                store_has_evicted(n->store) ? REPAIR_ON_EVICTED : REPAIR_ON_CORRUPT);
    if (was_running)
        return true;
    if (repair->state == REPAIR_REFILLING)
        report_warn("store.db: evicting the content of large files to free space for a snapshot, "
                    "which will restore it");
    else
        report_warn("store.db is corrupt: resynchronizing from the other members");
    repair->started_us = clock_mono_us();
    return true;
}

static void end(struct node *n, enum repair_event event)
{
    repair_step(&n->repair->state, event);
    assert(!store_repair_is_running(n));
    barriers_repaired(n->requests->barriers);
    node_rerun(n);
}

static void postpone_without_source(struct node *n)
{
    struct raft_driver_status *status = raft_driver_status(n->driver);
    bool postpone = store_repair_is_sound(n) && !store_repair_has_source(n, status);
    memory_free(status);
    if (!postpone || !fetching_cancel_repair(n->catchup->fetching, n->driver))
        return;
    report_warn("store.db cannot be repaired until a sound member is reachable: serving all but "
                "its corrupt pages");
    end(n, REPAIR_ON_NO_SOURCE);
}

void store_repair_finish(struct node *n)
{
    if (store_repair_is_running(n))
        report_info("store.db is repaired");
    n->repair->query_failed = false;
    end(n, REPAIR_ON_INSTALLED);
}

/* ---- Evidence ---- */

void store_repair_note_query(struct node *n)
{
    n->repair->query_failed = true;
    node_wake(n);
}

bool store_repair_note_applier(struct node *n)
{
    bool evicted = store_has_evicted(n->store);
    node_note_failure(n, evicted ? REPLICA_ON_APPLY_EVICTED : REPLICA_ON_APPLY_FAILED);
    assert(!store_repair_is_sound(n));
    return n->phase != NODE_CLOSING && (begin(n) || node_strand_if_alone(n));
}

/* Until the others are a majority, the store is left as it is, and served unless it is suspect. */
void store_repair_check(struct node *n)
{
    node_check_integrity(n);
    assert(store_is_suspect(n->store) == evidence_makes_suspect(node_evidence(n)));
    if (atomic_exchange(&n->repair->query_failed, false) && store_repair_is_sound(n))
        node_note_failure(n, REPLICA_ON_QUERY_FAILED);
    if (store_repair_is_running(n))
        postpone_without_source(n);
    else if (store_has_evicted(n->store) || evidence_needs_repair(node_evidence(n)))
        (void)begin(n);
}
