/* SPDX-License-Identifier: MIT */
/*
 * quorum_watch.h - logs each new leader, and the loss and return of the quorum.
 *
 * An election does not count as a loss: that takes a few seconds without a leader.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_QUORUM_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_QUORUM_WATCH_H

#include "raft/driver/driver.h"

struct node;

/* All zero at first. */
struct quorum_watch {
    uint64_t term;
    raft_id leader;         /* 0: none */
    uint64_t lost_since_us; /* the quorum, as the log was told; 0: it is there */
};

/* Whether the leader or the term differs from that of the last call. */
bool quorum_watch_note_leader(struct node *node, const struct raft_driver_status *status);

/* Returns when to call again. */
uint64_t quorum_watch_pump(struct node *node, uint64_t now_us);

#endif
