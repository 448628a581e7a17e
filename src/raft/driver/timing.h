/* SPDX-License-Identifier: MIT */
/* timing.h - the times that the daemon runs the core with (raft_options); the simulator shares
 * them. */
#ifndef RAFTFS_RAFT_DRIVER_TIMING_H
#define RAFTFS_RAFT_DRIVER_TIMING_H

enum {
    RAFT_DRIVER_HEARTBEAT_US = 100 * 1000,
    RAFT_DRIVER_ELECTION_US = 700 * 1000,
    RAFT_DRIVER_SWAP_US = 30 * 1000 * 1000, /* a voter this silent yields to a standby */
    /*
     * The same on all nodes. Slightly longer than a heartbeat interval, so that it does not lapse;
     * no longer, because a dead leader is replaced only after its lease has ended.
     */
    RAFT_DRIVER_LEASE_US = 130 * 1000,
    /* Over a round trip of 40 ms, a follower's read lease has about 20 ms left when it arrives. */
    RAFT_DRIVER_RENEW_US = 8 * 1000,
    /* A program that reads once a second keeps its node's lease. */
    RAFT_DRIVER_IDLE_US = 1200 * 1000,
};

#endif
