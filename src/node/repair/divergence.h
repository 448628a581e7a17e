/* SPDX-License-Identifier: MIT */
/*
 * divergence.h - what the members' fingerprints say about this node's replica.
 *
 * Each member reports its fingerprint at some index every few seconds (raft/net/net.h). A member
 * differs if this node had another fingerprint at that index. That alone does not tell which of the
 * two is wrong. This node is outvoted if a majority of the voters reports one and the same other
 * fingerprint at one index.
 *
 * Under load every member reports another index. So a node that sees a member differ reports at the
 * index of the leader's last report, and the reports become comparable.
 *
 * The functions keep no state and never wait for the disk.
 */
#ifndef RAFTFS_NODE_REPAIR_DIVERGENCE_H
#define RAFTFS_NODE_REPAIR_DIVERGENCE_H

#include "raft/driver/driver.h"
#include "store/store.h"

struct replicas {
    const struct raft_driver_status *raft;
    struct store *own;
    raft_id self;
};

/* The voters that have outvoted this node. */
struct majority {
    uint32_t count; /* 0: it is not outvoted */
    raft_id ids[RAFT_MAX_MEMBERS];
    uint64_t index;
};

/* The first member that differs; NULL: none is known to. */
const struct raft_member *divergence_find_member(const struct replicas *replicas);

struct majority divergence_find_majority(const struct replicas *replicas);

/* Replaces *mark with this node's at the leader's index, if a member differs. */
void divergence_follow_leader(const struct replicas *replicas, struct store_mark *mark);

/*
 * Whether this member's snapshot may replace this node's store. An outvoted node takes only the
 * majority's, while one of those is a member. Any other node avoids members that differ, unless all
 * do: copying a diverged replica could create a majority against the sound one.
 */
bool divergence_allows_source(const struct replicas *replicas, const struct majority *majority,
                              raft_id member);

#endif
