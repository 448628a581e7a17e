/* SPDX-License-Identifier: MIT */
/*
 * catchup.c - the node's snapshots at work: what is taken cuts the log, what is asked for is
 * served, what this node needs is fetched. Here these parts are tied to the rest of the node.
 *
 *     snapshots.c --index--> compaction.c --> driver      (the log is cut)
 *     driver <--piece-- serving.c <--ask-- driver         (for others)
 *     driver --need, piece--> fetching.c --> apply thread --> store    (for this node)
 *
 * A store that is damaged while it runs is mended so, too: the log has all that this node promised,
 * so it stays the member that it is. Its mount stays, and what has met the damage waits.
 * Applying pauses for a repair, so a store that can still serve is repaired only while another
 * member may be sound. Otherwise a bad page on each member would pause the whole cluster for good.
 */
#include "base/build.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/space.h"
#include "node/node_state.h"
#include "store/snapshot/evict.h"

enum { LOOK_US = 10 * 1000 };

/* Any thread. */
static void on_wake(void *ctx)
{
    struct node *n = ctx;
    n->catchup_news = true;
    node_wake(n);
}

/* The snapshot thread. */
static void on_removed(void *ctx, const char *name)
{
    struct node *n = ctx;
    struct mount *mount = n->mount;
    if (mount)
        mount_snapshot_removed(mount, name);
}

/* Any sound member takes one: the leader's own store may be corrupt, or its disk full. */
static void on_missing(void *ctx, uint64_t min_index)
{
    struct node *n = ctx;
    if (!n->repairing && !n->integrity.needs_repair)
        snapshots_want(n->snapshots, min_index);
}

static void on_damaged(void *ctx)
{
    struct node *n = ctx;
    snapshots_renew(n->snapshots);
}

static void on_received(void *ctx, const struct snapshot *received)
{
    struct node *n = ctx;
    snapshots_received(n->snapshots, received);
}

/*
 * An outvoted node may instead be the last to hold writes that the majority has lost. The leader's
 * first appends show that (raft/core/amnesia.c), so they get time to arrive before any snapshot.
 */
static bool allows_source(void *ctx, const struct raft_driver_status *raft, raft_id member)
{
    enum { FIRST_APPENDS_US = 1000 * 1000 };
    struct node *n = ctx;
    if (n->integrity.majority.count && clock_mono_us() < n->repair_started_us + FIRST_APPENDS_US)
        return false;
    struct replicas replicas = node_replicas(n, raft);
    return divergence_allows_source(&replicas, &n->integrity.majority, member);
}

/* The store that the snapshot was copied from is probably corrupt, and its node does not know. */
static void on_rejected(void *ctx)
{
    node_scrub_cluster(ctx);
}

/* The apply thread. */
static int on_replaced(void *ctx)
{
    struct node *n = ctx;
    int status = boot_ids_load(&n->boot_ids, n->store);
    if (status < 0)
        return status;
    scrubber_store_replaced(n->integrity.scrubber);
    snapshots_renew_if_gone(n->snapshots);
    applier_go_on(n->applier);
    return 0;
}

/*
 * Entries that the snapshot took the place of are never applied here, so those of this node's
 * changes tell nobody what they came to. Asked again, each gives the result that the snapshot has.
 */
static void on_installed(void *ctx, uint64_t index, struct buf *config)
{
    struct node *n = ctx;
    node_integrity_restored(n);
    node_adopt_config(n, config);
    node_note_stored_boot_ids(n);
    compaction_applied(n->compaction, index, 0);
    if (n->mount) {
        mount_snapshot_installed(n->mount);
        mount_locks_unknown(n->mount);
        mount_events_missed(n->mount);
    }
    barriers_applied(n->barriers, index);
    changes_resend(n->changes);
    if (n->repairing)
        report_info("store.db is repaired");
    n->repairing = n->evicted = false;
    n->corruption_seen = false;
    barriers_repaired(n->barriers);
    node_rerun(n);
}

bool node_replica_is_sound(struct node *n)
{
    return !n->integrity.apply_failed && !store_is_suspect(n->store) && !n->evicted &&
           !store_has_evicted(n->store);
}

bool node_has_repair_source(const struct node *n, const struct raft_driver_status *raft)
{
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        if (m->member.id != n->dir.identity.id && m->up && !m->needs_snapshot &&
            !scrub_found_corruption(m->report.scrub_result))
            return true;
    }
    return false;
}

static void postpone_repair_without_source(struct node *n)
{
    struct raft_driver_status *status = raft_driver_status(n->driver);
    bool postpone = node_replica_is_sound(n) && !node_has_repair_source(n, status);
    memory_free(status);
    if (!postpone || !fetching_cancel_repair(n->fetching, n->driver))
        return;
    report_warn("store.db cannot be repaired until a sound member is reachable: serving all but "
                "its corrupt pages");
    n->repairing = false;
    barriers_repaired(n->barriers);
    node_rerun(n);
}

bool node_repair_store(struct node *n)
{
    struct raft_driver_status *status = raft_driver_status(n->driver);
    bool can = status->quorum && status->member_count > 1 &&
               (!node_replica_is_sound(n) || node_has_repair_source(n, status));
    memory_free(status);
    if (!can)
        return n->repairing;
    barriers_corrupt(n->barriers);
    n->evicted = n->evicted || store_has_evicted(n->store);
    if (!n->repairing && n->evicted)
        report_warn("store.db: evicting the content of large files to free space for a snapshot, "
                    "which will restore it");
    else if (!n->repairing)
        report_warn("store.db is corrupt: resynchronizing from the other members");
    if (!n->repairing)
        n->repair_started_us = clock_mono_us();
    n->repairing = true;
    return true;
}

/* Until the others are a majority, the store is left as it is, and served unless it is suspect. */
void node_check_corruption(struct node *n)
{
    node_check_integrity(n);
    if (atomic_exchange(&n->corruption_seen, false) && node_replica_is_sound(n))
        node_note_bad_page(n);
    if (n->repairing)
        postpone_repair_without_source(n);
    else if (store_has_evicted(n->store) || n->integrity.needs_repair)
        (void)node_repair_store(n);
}

static void on_unknown(void *ctx, uint64_t index)
{
    node_fail(ctx,
              "the snapshot of entry %ju, which this node needs, is from a newer release than "
              "raftfs %s: run the release that the other members run",
              (uintmax_t)index, build_text);
}

int node_open_snapshots(struct node *n)
{
    char path[NODE_PATH_BYTES], links[NODE_PATH_BYTES];
    node_path(n, "snapshots", path);
    node_path(n, "orphans", links);
    return snapshots_init(&n->snapshots,
                          &(struct snapshots_options){.store = n->store,
                                                      .dir = path,
                                                      .links_dir = links,
                                                      .handover = n->predecessor,
                                                      .entries = n->options->snapshot_entries,
                                                      .retention = n->options->retention,
                                                      .ctx = n,
                                                      .on_removed = on_removed,
                                                      .on_taken = on_wake},
                          n->why);
}

void node_open_catchup(struct node *n)
{
    char path[NODE_PATH_BYTES];
    node_path(n, "snapshots", path);
    n->compaction = compaction_init(n->dir.identity.id, n->options->snapshot_entries,
                                    disk_space(path).total_bytes);
    compaction_applied(n->compaction, store_applied_index(n->store), 0);
    rescue_init(&n->rescue, n->store, n->snapshots);
    n->serving = serving_init(&(struct serving_options){.dir = path,
                                                        .ctx = n,
                                                        .wake = on_wake,
                                                        .on_missing = on_missing,
                                                        .on_damaged = on_damaged});
    n->fetching = fetching_init(&(struct fetching_options){.store = n->store,
                                                           .applier = n->applier,
                                                           .dir = path,
                                                           .self = n->dir.identity.id,
                                                           .ctx = n,
                                                           .wake = on_wake,
                                                           .on_received = on_received,
                                                           .allows_source = allows_source,
                                                           .on_rejected = on_rejected,
                                                           .on_replaced = on_replaced,
                                                           .on_installed = on_installed,
                                                           .on_unknown = on_unknown});
}

/* A successor reads all else that on_installed() needs from the store. */
void node_close_catchup(struct node *n)
{
    if (n->restarts && n->mount && fetching_is_installing(n->fetching))
        mount_snapshot_installed(n->mount);
    serving_close(n->serving);
    fetching_close(n->fetching);
    compaction_close(n->compaction);
}

static void follow_throttle(struct node *n)
{
    if (n->is_throttled == raft_driver_is_throttled(n->driver))
        return;
    n->is_throttled = !n->is_throttled;
    if (n->is_throttled && report_is_due(&n->throttle_reported_us))
        report_info("slowing down large writes until a member has caught up: raftfsctl status "
                    "shows which one lags");
    if (n->clients)
        clients_cluster_changed(n->clients);
}

static uint64_t pump(struct node *n, uint64_t now_us)
{
    uint64_t taking_index = snapshots_taking_index(n->snapshots); /* first: it may end meanwhile */
    struct snapshot newest = snapshots_newest(n->snapshots);
    struct compaction_needs needs = {.durable_index = store_durable_index(n->store),
                                     .snapshot_index = newest.index,
                                     .taking_index = taking_index,
                                     .snapshot_bytes = newest.bytes,
                                     .tree_bytes = store_tree_bytes(n->store),
                                     .needs_room = raft_driver_needs_space(n->driver)};
    event_lines_snapshot(n, newest.index);
    snapshots_answer(n->snapshots);
    serving_pump(n->serving, n->driver);
    rescue_pump(&n->rescue, n->driver, now_us);
    if (n->repairing)
        fetching_repair(n->fetching, n->driver, now_us);
    uint64_t fetch_us = fetching_pump(n->fetching, n->driver, now_us);
    uint64_t compact_us = compaction_pump(n->compaction, n->driver, &needs, now_us);
    follow_throttle(n);
    return fetch_us < compact_us ? fetch_us : compact_us;
}

/* A write is a dozen turns of the loop, and hardly any of them concerns snapshots. */
uint64_t node_pump_catchup(struct node *n, uint64_t now_us)
{
    node_check_corruption(n);
    bool due = now_us >= n->catchup_again_us || now_us >= n->catchup_us + LOOK_US;
    if (due || n->catchup_news || n->repairing) {
        n->catchup_news = false;
        n->catchup_us = now_us;
        n->catchup_again_us = pump(n, now_us);
    }
    return n->catchup_again_us;
}

/* ---- What the driver says ---- */

/* A disk of which nothing is known yet counts as this node's. */
bool node_is_crowded(void *ctx)
{
    struct node *n = ctx;
    uint64_t tree_bytes = store_tree_bytes(n->store);
    uint64_t own_bytes = disk_space(n->dir.path).total_bytes;
    struct raft_driver_status *status = raft_driver_status(n->driver);
    bool crowded = false;
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_driver_member_status *m = &status->members[i];
        uint64_t bytes = m->report.disk_total_bytes ? m->report.disk_total_bytes : own_bytes;
        crowded =
            crowded || (m->member.id != n->dir.identity.id && !space_is_ample(bytes, tree_bytes));
    }
    memory_free(status);
    return crowded;
}

void node_on_need_snapshot(void *ctx, uint64_t index)
{
    struct node *n = ctx;
    n->catchup_news = true;
    fetching_need(n->fetching, index, clock_mono_us());
}

void node_on_snapshot_ask(void *ctx, raft_id from, const struct raft_net_snapshot_ask *ask)
{
    struct node *n = ctx;
    n->catchup_news = true;
    /* The snapshots of a diverged store would pass the receiver's scrub. */
    if (store_is_suspect(n->store))
        raft_driver_snapshot_piece(
            n->driver, from, &(struct raft_net_snapshot_piece){.seq = ask->seq, .status = -EIO},
            NULL);
    else
        serving_ask(n->serving, from, ask);
}

void node_on_snapshot_piece(void *ctx, raft_id from, const struct raft_net_snapshot_piece *piece,
                            struct buf *data)
{
    struct node *n = ctx;
    n->catchup_news = true;
    fetching_piece(n->fetching, from, piece, data);
}
