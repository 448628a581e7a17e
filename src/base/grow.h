/* SPDX-License-Identifier: MIT */
/* grow.h - doubles typed arrays whose owner keeps the capacity. */
#ifndef RAFTFS_BASE_GROW_H
#define RAFTFS_BASE_GROW_H

#include <stdint.h>
#include <string.h>

#include "base/memory.h"

/* Returns a plain array of `count` items, perhaps moved, with room for one more. */
static inline void *grow_if_full(void *items, uint32_t count, uint32_t *capacity,
                                    size_t item_bytes)
{
    if (count < *capacity)
        return items;
    *capacity = *capacity ? 2 * *capacity : 8;
    return memory_realloc(items, *capacity * item_bytes);
}

#endif
