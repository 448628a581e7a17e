/* SPDX-License-Identifier: MIT */
/* grow.h - doubles typed arrays whose owner keeps the capacity. */
#ifndef RAFTFS_BASE_GROW_H
#define RAFTFS_BASE_GROW_H

#include <stdint.h>
#include <string.h>

#include "base/memory.h"

/* Returns a plain array of `count` items, perhaps moved, with room for one more. */
static inline void *grow_if_full(void *items, uint32_t count, uint32_t *capacity, size_t item_bytes)
{
    if (count < *capacity)
        return items;
    *capacity = *capacity ? 2 * *capacity : 8;
    return memory_realloc(items, *capacity * item_bytes);
}

/* Doubles a ring. Both halves get all items, so each is still at its position modulo `capacity`. */
static inline void *grow_ring(void *items, uint32_t *capacity, size_t item_bytes)
{
    size_t bytes = *capacity * item_bytes;
    char *doubled = memory_realloc(items, 2 * bytes);
    memcpy(doubled + bytes, doubled, bytes);
    *capacity *= 2;
    return doubled;
}

#endif
