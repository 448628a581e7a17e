/* SPDX-License-Identifier: MIT */
/*
 * rescue.h - takes a full follower past content that has been removed since.
 *
 * A tree may outgrow one member's disk while a majority has room. That member takes no more
 * entries (core/disk.c), so it never reaches the removal that would empty its disk. The leader
 * therefore notes where the tree has shrunk. A full member that stands still before that entry is
 * offered a snapshot from behind it, if its disk is large enough for one. It makes room for that
 * (store/snapshot/evict.h), and installing it frees the rest.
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
    uint64_t shrunk_index;            /* by this entry the tree has shrunk last, or may have */
    uint64_t peak_bytes;              /* of the tree since then */
    uint64_t next_us;                 /* when the members are looked at again */
    uint64_t match[RAFT_MAX_MEMBERS]; /* theirs at the last look */
};

void rescue_init(struct rescue *rescue, struct store *store, struct snapshots *snapshots);

/* Entries were applied. */
void rescue_applied(struct rescue *rescue);

/* Needs no timer: a leader's heartbeats turn the loop. */
void rescue_pump(struct rescue *rescue, struct raft_driver *driver, uint64_t now_us);

#endif
