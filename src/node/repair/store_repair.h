/* SPDX-License-Identifier: MIT */
/*
 * store_repair.h - replaces a corrupt store with another member's snapshot, while the node runs.
 *
 * The log has all that this node promised, so it stays the member that it is. Its mount stays, and
 * requests that have met the corruption wait. snapshot/fetching.h gets and installs the snapshot;
 * this file decides when, and from which member. states.h has the states.
 *
 * Applying pauses for a repair, so a store that can still serve is repaired only while another
 * member may be sound. Otherwise a bad page on each member would pause the whole cluster for good.
 * If a store can neither serve nor be repaired in this way, the node resynchronizes (damage.h).
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_NODE_REPAIR_STORE_REPAIR_H
#define RAFTFS_NODE_REPAIR_STORE_REPAIR_H

#include <stdatomic.h>

#include "node/repair/states.h"
#include "raft/driver/driver.h"

struct node;

/* All zero at first. */
struct store_repair {
    enum repair_state state;
    uint64_t started_us;
    atomic_bool query_failed; /* on another thread; the loop has not looked at that yet */
};

bool store_repair_is_running(const struct node *node);

/* Whether the store is complete, and not known to hold wrong rows. */
bool store_repair_is_sound(const struct node *node);

/* Whether content was evicted, and the snapshot that restores it is not installed yet. */
bool store_repair_has_evicted(const struct node *node);

/* Whether another member is reachable and reports no corruption. */
bool store_repair_has_source(const struct node *node, const struct raft_driver_status *raft);

/* A query has met a bad page, perhaps again and again. Any thread. */
void store_repair_note_query(struct node *node);

/* Applying has met one. False: the node has to resynchronize. */
bool store_repair_note_applier(struct node *node);

/* Takes in new evidence, and begins or postpones a repair. In each pass of the loop. */
void store_repair_check(struct node *node);

/* Any snapshot was installed: requests that have waited for a repair go on. */
void store_repair_finish(struct node *node);

/* catchup_callbacks.may_take and allows_source. */
bool store_repair_may_take_snapshot(void *ctx);
bool store_repair_allows_source(void *ctx, const struct raft_driver_status *raft, raft_id member);

#endif
