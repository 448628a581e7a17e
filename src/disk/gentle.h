/* SPDX-License-Identifier: MIT */
/*
 * gentle.h - the rate of background writes while no request waits for them.
 *
 * A sync of the Raft log waits for all that the disk was given before it. So routine work, which is
 * zeroing the next segment and checkpoints, writes small pieces and leaves the disk idle most of
 * the time. In pieces of 1 MiB without a rest it doubles the 99th percentile of writes.
 */
#ifndef RAFTFS_DISK_GENTLE_H
#define RAFTFS_DISK_GENTLE_H

#include "base/clock.h"

enum {
    GENTLE_PIECE_BYTES = 128 * 1024,
    GENTLE_REST_FACTOR = 10,
    GENTLE_MAX_REST_US = 10 * 1000, /* the work may have become urgent meanwhile */
};

/* Sleeps after a piece whose write began at `since_us`. */
static inline void gentle_rest(uint64_t since_us)
{
    uint64_t rest_us = (clock_mono_us() - since_us) * GENTLE_REST_FACTOR;
    clock_sleep_us(rest_us < GENTLE_MAX_REST_US ? rest_us : GENTLE_MAX_REST_US);
}

#endif
