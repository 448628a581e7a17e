/* SPDX-License-Identifier: MIT */
/*
 * rescue.h - lets a follower with a full disk skip content that has since been deleted.
 *
 * A tree may outgrow one member's disk while a majority still has space. That member accepts no
 * more entries (core/disk.c), so it never reaches the delete that would free its disk. The leader
 * therefore records the index at which the tree last shrank. A full member that is stalled before
 * that index is offered a later snapshot, if its disk is large enough. It evicts content to make
 * space for that (store/snapshot/evict.h), and installing the snapshot frees the rest.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_RESCUE_H
#define RAFTFS_NODE_SNAPSHOT_RESCUE_H

#include "node/snapshot/snapshots.h"
#include "raft/driver/driver.h"

struct rescue {
    struct store *store;
    struct snapshots *snapshots;
    uint64_t shrunk_index;            /* at which the tree last shrank, or may have */
    uint64_t peak_bytes;              /* of the tree since then */
    uint64_t next_us;                 /* when the members are checked next */
    uint64_t match[RAFT_MAX_MEMBERS]; /* theirs at the last check */
};

void rescue_init(struct rescue *rescue, struct store *store, struct snapshots *snapshots);

/* Entries were applied. */
void rescue_applied(struct rescue *rescue);

/* Needs no timer: a leader's heartbeats wake the loop. */
void rescue_pump(struct rescue *rescue, struct raft_driver *driver, uint64_t now_us);

#endif
