/* SPDX-License-Identifier: MIT */
/*
 * byte_ranges.h - a set of bytes of a file, as sorted ranges that do not overlap.
 *
 * It tells when a lock's owner has unlocked the last of its bytes. All zero is the empty set.
 */
#ifndef RAFTFS_FUSE_LOCK_BYTE_RANGES_H
#define RAFTFS_FUSE_LOCK_BYTE_RANGES_H

#include <stdint.h>

#include "base/array.h"

/* Both ends are included, and are at most INT64_MAX. */
struct range {
    uint64_t first;
    uint64_t last;
};

struct byte_ranges {
    struct array items; /* of struct range */
};

void byte_ranges_add(struct byte_ranges *set, struct range range);
void byte_ranges_remove(struct byte_ranges *set, struct range range);
bool byte_ranges_contain(const struct byte_ranges *set, uint64_t byte);

static inline bool byte_ranges_are_empty(const struct byte_ranges *set)
{
    return set->items.bytes == 0;
}

static inline void byte_ranges_clear(struct byte_ranges *set)
{
    array_free(&set->items);
}

#endif
