/* SPDX-License-Identifier: MIT */
/*
 * ages.h - how long ago which index had been applied, by a clock that only grows.
 *
 * It keeps samples: by then, all up to this index had been applied. So of each entry it knows a
 * moment at which that was applied already, and what it says is never too old. To leave samples out
 * only makes entries seem younger, so the older they are the fewer are kept: an age is too small by
 * a sample's distance, or by a 64th.
 *
 * Pure; the owner's thread.
 */
#ifndef RAFTFS_NODE_REQUESTS_AGES_H
#define RAFTFS_NODE_REQUESTS_AGES_H

#include <stdint.h>

enum { AGES_SAMPLES = 4096 }; /* for some centuries, with one a second */

struct ages {
    uint32_t count;
    struct age {
        uint64_t index;
        uint64_t at_us;
    } samples[AGES_SAMPLES];
};

/* All up to `index` is applied, and now is after that. */
void ages_note(struct ages *ages, uint64_t index, uint64_t now_us);

/* The newest index that is known to have been applied that long ago; 0: none is. */
uint64_t ages_reached(const struct ages *ages, uint64_t age_us, uint64_t now_us);

/* For how long `index` is known to have been applied. */
uint64_t ages_of(const struct ages *ages, uint64_t index, uint64_t now_us);

#endif
