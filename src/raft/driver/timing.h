/* SPDX-License-Identifier: MIT */
/* timing.h - the times that the daemon runs the core with (raft_options); the simulator shares
 * them. */
#ifndef RAFTFS_RAFT_DRIVER_TIMING_H
#define RAFTFS_RAFT_DRIVER_TIMING_H

enum {
    RAFT_DRIVER_HEARTBEAT_US = 100 * 1000,
    RAFT_DRIVER_ELECTION_US = 700 * 1000,
    /*
     * Of all nodes. A heartbeat and a little, so that it does not lapse; no more, because a dead
     * leader is replaced only when it has ended.
     */
    RAFT_DRIVER_LEASE_US = 130 * 1000,
    /* From one commit to the end of the next open(2), and no more: a write may have to wait. */
    RAFT_DRIVER_GRANT_US = 1000,
    RAFT_DRIVER_NOTICE_US = 1000, /* libuv has no shorter timers */
};

#endif
