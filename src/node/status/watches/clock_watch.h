/* SPDX-License-Identifier: MIT */
/*
 * clock_watch.h - measures the offset of each member's real time from this node's.
 *
 * Every few seconds the node asks each member for its time, and assumes, as NTP does, that the
 * answer was made half way through the round trip. The error is at most half of that trip, and a
 * slow answer is discarded. So load, a slow link or a paused process never looks like a wrong
 * clock. clock_skew.h judges the offsets. Nothing is written to the log of Raft.
 *
 * Requests and replies are notes (raft_net_note()): u8 kind, u64 the asker's CLOCK_BOOTTIME in
 * microseconds, and in a reply u64 the real time in nanoseconds.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_CLOCK_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_CLOCK_WATCH_H

#include "node/status/clock_skew.h"
#include "raft/driver/driver.h"

struct node;

struct clock_sample {
    raft_id member;
    struct member_clock clock; /* relative to this node's */
};

struct clock_watch {
    uint32_t count;
    struct clock_sample samples[RAFT_MAX_MEMBERS];
    uint64_t ask_at_us;
    uint64_t reported_us;
};

/* Asks the members when that is due, and logs a wrong clock. Returns when to call again. */
uint64_t clock_watch_pump(struct node *node, uint64_t now_us);

/* Ignores notes of other kinds. */
void clock_watch_take_note(struct node *node, raft_id from, const uint8_t *data, size_t bytes);

/* The peer has connected or disconnected. It may return with another clock. */
void clock_watch_peer_changed(struct clock_watch *watch, raft_id peer);

/* The judged offsets of the members of `raft`. */
void clock_watch_skew(const struct node *node, const struct raft_driver_status *raft,
                      struct clock_skew *out);

#endif
