/* SPDX-License-Identifier: MIT */
/*
 * timing.h - the times that the daemon runs the core with (raft_options); the simulator shares
 * them. Those of heartbeat, election and lease come from formats/deadlines.h.
 */
#ifndef RAFTFS_RAFT_DRIVER_TIMING_H
#define RAFTFS_RAFT_DRIVER_TIMING_H

#include "formats/deadlines.h"

enum {
    RAFT_DRIVER_SWAP_US = 30 * 1000 * 1000, /* a voter this silent yields to a standby */
    /* Over a round trip of 40 ms, a follower's read lease has about 20 ms left when it arrives. */
    RAFT_DRIVER_RENEW_US = 8 * 1000,
    /* A program that reads once a second keeps its node's lease. */
    RAFT_DRIVER_IDLE_US = 1200 * 1000,
};

#endif
