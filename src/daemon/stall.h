/* SPDX-License-Identifier: MIT */
/*
 * stall.h - tells whether one kind of work is waiting and does not advance, from samples of it.
 *
 * Requests time out, and then fail at once, so there may be none waiting at any sample. Failures
 * therefore count as waiting too, and so do short pauses between them. Nothing is probed: when the
 * requests stop coming, the stall ends. Time in which this process was paused does not count.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_DAEMON_STALL_H
#define RAFTFS_DAEMON_STALL_H

#include <stdint.h>

#include "formats/deadlines.h"

enum { STALL_PAUSE_S = 5 };

/* The counters only matter in that they change. */
struct stall_sample {
    bool waits;
    uint64_t advanced;
    uint64_t failed; /* for lack of an answer */
};

/* All zero at first. */
struct stall {
    struct stall_sample last;
    uint64_t sampled_us;
    bool has_work;
    bool has_failed;
    uint64_t still_us; /* from the first sample that had work to the last one */
    uint64_t pause_us; /* since then */
};

/* At least once a second. */
void stall_observe(struct stall *stall, struct stall_sample sample, uint64_t now_us);

/* For work of which each piece must end: `oldest` identifies the oldest piece, or is 0. */
static inline struct stall_sample stall_sample_oldest(uint64_t oldest)
{
    return (struct stall_sample){.waits = oldest != 0, .advanced = oldest};
}

/* After stall_observe(): the work has advanced in another way, or cannot be expected to. */
void stall_excuse(struct stall *stall);

bool stall_has_lasted(const struct stall *stall, unsigned seconds);

#endif
