/* SPDX-License-Identifier: MIT */
/*
 * byte_ranges.h - a set of bytes of a file, as sorted ranges that do not overlap.
 *
 * It tells when a lock's owner has unlocked the last of its bytes. All zero is the empty set.
 */
#ifndef RAFTFS_FUSE_LOCK_BYTE_RANGES_H
#define RAFTFS_FUSE_LOCK_BYTE_RANGES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/array.h"

/* Both ends are included, and are at most INT64_MAX. */
struct range {
    uint64_t first;
    uint64_t last;
};

struct ranges {
    struct array items; /* of struct range */
};

void ranges_add(struct ranges *set, struct range range);
void ranges_remove(struct ranges *set, struct range range);
bool ranges_contain(const struct ranges *set, uint64_t byte);

static inline bool ranges_are_empty(const struct ranges *set)
{
    return set->items.bytes == 0;
}

static inline void ranges_clear(struct ranges *set)
{
    array_free(&set->items);
}

#endif
