/* SPDX-License-Identifier: MIT */
/*
 * clock_skew.h - decides whose real time is wrong, from the offsets between the members' clocks.
 *
 * Timestamps are the leader's real time, so a member with a wrong clock misdates every change once
 * it leads. No node knows the true time. The reference is therefore the clock that the most members
 * agree with, within CLOCK_SKEW_LIMIT_MS; of several such, this node's own. If those members are
 * not more than half of the measured ones, as in a cluster of two, the clocks only differ.
 *
 * The result is only reported: no decision depends on it. Pure; any thread.
 */
#ifndef RAFTFS_NODE_STATUS_CLOCK_SKEW_H
#define RAFTFS_NODE_STATUS_CLOCK_SKEW_H

#include "raft/raft.h"

enum { CLOCK_SKEW_LIMIT_MS = 2000 };

struct member_clock {
    bool known;
    int64_t offset_ms; /* positive: ahead */
};

struct clock_skew {
    bool has_majority;                             /* that agrees with the reference */
    struct member_clock members[RAFT_MAX_MEMBERS]; /* in the order of the configuration */
};

/* Takes `count` offsets from this node's clock, and makes them offsets from the reference. */
void clock_skew_judge(struct clock_skew *skew, uint32_t count);

static inline uint64_t member_clock_error_ms(struct member_clock clock)
{
    return !clock.known ? 0 : (uint64_t)(clock.offset_ms < 0 ? -clock.offset_ms : clock.offset_ms);
}

static inline bool member_clock_is_off(struct member_clock clock)
{
    return member_clock_error_ms(clock) > CLOCK_SKEW_LIMIT_MS;
}

/* "ok", "ahead", "behind" or "unknown". */
const char *member_clock_state(struct member_clock clock);

#endif
