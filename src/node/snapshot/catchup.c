/* SPDX-License-Identifier: MIT */
#include "node/snapshot/catchup.h"

#include <assert.h>

#include "base/build.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/report.h"
#include "base/shrink.h"
#include "disk/file.h"
#include "disk/space.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "raft/log/log.h"

enum { LOOK_US = 10 * 1000 };

/* Any thread. */
static void on_wake(void *ctx)
{
    struct node *n = ctx;
    n->catchup->news = true;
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
    if (n->catchup->callbacks->may_take(n))
        snapshots_want(n->catchup->snapshots, min_index);
}

static void on_damaged(void *ctx)
{
    struct node *n = ctx;
    snapshots_renew(n->catchup->snapshots);
}

static void on_received(void *ctx, const struct snapshot *received)
{
    struct node *n = ctx;
    snapshots_received(n->catchup->snapshots, received);
}

static void on_unknown(void *ctx, uint64_t index)
{
    node_fail(ctx,
              "the snapshot of entry %ju, which this node needs, is from a newer release than "
              "raftfs %s: run the release that the other members run",
              (uintmax_t)index, build_text);
}

int node_open_snapshots(struct node *n, const struct handover *predecessor)
{
    char path[NODE_PATH_BYTES], links[NODE_PATH_BYTES];
    node_path(n, "snapshots", path);
    node_path(n, "orphans", links);
    return snapshots_init(&n->catchup->snapshots,
                          &(struct snapshots_options){.store = n->store,
                                                      .dir = path,
                                                      .links_dir = links,
                                                      .handover = predecessor,
                                                      .entries = n->options->snapshot_entries,
                                                      .retention = n->options->retention,
                                                      .ctx = n,
                                                      .on_removed = on_removed,
                                                      .on_taken = on_wake},
                          n->why);
}

void node_open_catchup(struct node *n, const struct catchup_callbacks *callbacks)
{
    struct catchup *c = n->catchup;
    char path[NODE_PATH_BYTES];
    assert(c->snapshots && n->applier);
    c->callbacks = callbacks;
    node_path(n, "snapshots", path);
    c->compaction = compaction_init(n->dir.identity.id, n->options->snapshot_entries,
                                    disk_space(path).total_bytes);
    compaction_applied(c->compaction, store_applied_index(n->store), 0);
    rescue_init(&c->rescue, n->store, c->snapshots);
    c->serving = serving_init(&(struct serving_options){.dir = path,
                                                        .ctx = n,
                                                        .wake = on_wake,
                                                        .on_missing = on_missing,
                                                        .on_damaged = on_damaged});
    c->fetching =
        fetching_init(&(struct fetching_options){.store = n->store,
                                                 .applier = n->applier,
                                                 .dir = path,
                                                 .self = n->dir.identity.id,
                                                 .ctx = n,
                                                 .wake = on_wake,
                                                 .on_received = on_received,
                                                 .allows_source = callbacks->allows_source,
                                                 .on_rejected = callbacks->on_rejected,
                                                 .on_replaced = callbacks->on_replaced,
                                                 .on_installed = callbacks->on_installed,
                                                 .on_unknown = on_unknown});
}

void node_close_catchup(struct node *n)
{
    struct catchup *c = n->catchup;
    serving_close(c->serving);
    fetching_close(c->fetching);
    compaction_close(c->compaction);
}

static void follow_throttle(struct node *n)
{
    if (n->requests->is_throttled == raft_driver_is_throttled(n->driver))
        return;
    n->requests->is_throttled = !n->requests->is_throttled;
    if (n->requests->is_throttled && report_is_due(&n->catchup->throttle_reported_us))
        report_info("slowing down large writes until a member has caught up: raftfsctl status "
                    "shows which one lags");
    n->catchup->callbacks->on_throttle(n);
}

static uint64_t spare_log_bytes(struct node *n)
{
    uint64_t kept_bytes = 2 * (uint64_t)shrunk(RAFT_LOG_SEGMENT_BYTES);
    bool is_held = compaction_is_held(n->catchup->compaction);
    return is_held ? 0 : excess_of(raft_driver_log_bytes(n->driver), kept_bytes);
}

static uint64_t pump(struct node *n, bool repairs, uint64_t now_us)
{
    struct catchup *c = n->catchup;
    uint64_t taking_index = snapshots_taking_index(c->snapshots); /* first: it may end meanwhile */
    struct snapshot newest = snapshots_newest(c->snapshots);
    snapshots_set_sound(c->snapshots, c->callbacks->may_take(n));
    snapshots_set_full(c->snapshots,
                       raft_driver_is_full(n->driver) && !fetching_is_installing(c->fetching));
    room_check(&c->room, n->store, c->snapshots, spare_log_bytes(n), now_us);
    struct compaction_needs needs = {.durable_index = store_durable_index(n->store),
                                     .snapshot_index = newest.index,
                                     .taking_index = taking_index,
                                     .snapshot_bytes = newest.bytes,
                                     .tree_bytes = store_tree_bytes(n->store),
                                     .needs_room = raft_driver_needs_space(n->driver),
                                     .wants_room = c->room.wants_log};
    c->callbacks->on_newest(n, newest.index);
    snapshots_answer(c->snapshots);
    serving_pump(c->serving, n->driver);
    rescue_pump(&c->rescue, n->driver, now_us);
    if (repairs)
        fetching_repair(c->fetching, n->driver, now_us);
    uint64_t fetch_us = fetching_pump(c->fetching, n->driver, now_us);
    uint64_t compact_us = compaction_pump(c->compaction, n->driver, &needs, now_us);
    follow_throttle(n);
    return fetch_us < compact_us ? fetch_us : compact_us;
}

/* A write is a dozen turns of the loop, and hardly any of them concerns snapshots. */
uint64_t node_pump_catchup(struct node *n, bool repairs, uint64_t now_us)
{
    struct catchup *c = n->catchup;
    bool due = now_us >= c->again_us || now_us >= c->pumped_us + LOOK_US;
    if (due || c->news || repairs) {
        c->news = false;
        c->pumped_us = now_us;
        c->again_us = pump(n, repairs, now_us);
    }
    return c->again_us;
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
    n->catchup->news = true;
    fetching_need(n->catchup->fetching, index, clock_mono_us());
}

void node_on_snapshot_ask(void *ctx, raft_id from, const struct raft_net_snapshot_ask *ask)
{
    struct node *n = ctx;
    n->catchup->news = true;
    /* The snapshots of a diverged store would pass the receiver's scrub. */
    if (store_is_suspect(n->store))
        raft_net_snapshot_piece(raft_driver_net(n->driver), from,
                                &(struct raft_net_snapshot_piece){.seq = ask->seq, .status = -EIO},
                                NULL);
    else
        serving_ask(n->catchup->serving, from, ask);
}

void node_on_snapshot_piece(void *ctx, raft_id from, const struct raft_net_snapshot_piece *piece,
                            struct buf *data)
{
    struct node *n = ctx;
    n->catchup->news = true;
    fetching_piece(n->catchup->fetching, from, piece, data, clock_mono_us());
    buf_unref(data);
}
