/* SPDX-License-Identifier: MIT */
/*
 * ages.h - how long ago a log index was applied, by a monotonic clock.
 *
 * Each sample says that by some time all entries up to some index had been applied. An age derived
 * from them is therefore never too high. Dropping samples only makes entries seem younger, so old
 * ones are thinned out: an age is too low by at most the sampling interval, or by 1/64.
 *
 * Pure; the owner's thread.
 */
#ifndef RAFTFS_NODE_DUTIES_AGES_H
#define RAFTFS_NODE_DUTIES_AGES_H

#include <stdint.h>

enum { AGES_SAMPLES = 4096 }; /* enough for centuries, at one per second */

struct ages {
    uint32_t count;
    struct age {
        uint64_t index;
        uint64_t at_us;
    } samples[AGES_SAMPLES];
};

/* Records that all entries up to `index` were applied before now. */
void ages_note(struct ages *ages, uint64_t index, uint64_t now_us);

/* The newest index that is known to have been applied that long ago; 0: none is. */
uint64_t ages_reached(const struct ages *ages, uint64_t age_us, uint64_t now_us);

/* For how long `index` is known to have been applied. */
uint64_t ages_of(const struct ages *ages, uint64_t index, uint64_t now_us);

#endif
