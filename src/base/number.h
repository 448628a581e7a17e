/* SPDX-License-Identifier: MIT */
/* number.h - comparing unsigned numbers. Pure. */
#ifndef RAFTFS_BASE_NUMBER_H
#define RAFTFS_BASE_NUMBER_H

#include <stdint.h>

static inline uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Saturating subtraction. */
static inline uint64_t excess_of(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static inline void raise_to(uint64_t *value, uint64_t least)
{
    *value = max_of(*value, least);
}

static inline int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

#endif
