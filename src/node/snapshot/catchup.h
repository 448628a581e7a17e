/* SPDX-License-Identifier: MIT */
/*
 * catchup.h - the state of snapshot/, and how its parts work together.
 *
 *     snapshots.c --index--> compaction.c --> driver      (the log is compacted)
 *     driver <--piece-- serving.c <--ask-- driver         (for others)
 *     driver --need, piece--> fetching.c --> apply thread --> store    (for this node)
 *
 * A repair fetches a snapshot in the same way, but is decided above (repair/store_repair.h).
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_CATCHUP_H
#define RAFTFS_NODE_SNAPSHOT_CATCHUP_H

#include <stdatomic.h>

#include "node/snapshot/compaction.h"
#include "node/snapshot/fetching.h"
#include "node/snapshot/rescue.h"
#include "node/snapshot/room.h"
#include "node/snapshot/serving.h"
#include "node/snapshot/snapshots.h"

struct handover;
struct node;

/* Their `ctx` is the node. */
struct catchup_callbacks {
    bool (*may_take)(void *ctx);                  /* a snapshot that another member needs */
    void (*on_newest)(void *ctx, uint64_t index); /* this node's snapshot; said again and again */
    void (*on_throttle)(void *ctx);               /* requests.is_throttled has changed */

    /* As in fetching_options. */
    bool (*allows_source)(void *ctx, const struct raft_driver_status *status, raft_id member);
    void (*on_rejected)(void *ctx);
    int (*on_replaced)(void *ctx);
    void (*on_installed)(void *ctx, uint64_t index, struct buf *config);
};

struct catchup {
    const struct catchup_callbacks *callbacks;
    struct snapshots *snapshots;
    struct compaction *compaction;
    struct rescue rescue;
    struct room room;
    struct serving *serving;
    struct fetching *fetching;
    atomic_bool news;   /* for one of these */
    uint64_t pumped_us; /* when they had their last turn, */
    uint64_t again_us;  /* and want the next */
    uint64_t throttle_reported_us;
};

/* The first part. `predecessor` may be NULL. 0, or a negative errno with node.why. */
int node_open_snapshots(struct node *node, const struct handover *predecessor);

/* The others, once the applier exists. `callbacks` outlives them. */
void node_open_catchup(struct node *node, const struct catchup_callbacks *callbacks);
void node_close_catchup(struct node *node);

/* Advances them, and fetches a snapshot if `repairs`. Returns when to call again. */
uint64_t node_pump_catchup(struct node *node, bool repairs, uint64_t now_us);

/* raft_driver_callbacks.is_crowded, need_snapshot, snapshot_ask and snapshot_piece. */
bool node_is_crowded(void *ctx);
void node_on_need_snapshot(void *ctx, uint64_t index);
void node_on_snapshot_ask(void *ctx, raft_id from, const struct raft_net_snapshot_ask *ask);
void node_on_snapshot_piece(void *ctx, raft_id from, const struct raft_net_snapshot_piece *piece,
                            struct buf *data);

#endif
