/* SPDX-License-Identifier: MIT */
/*
 * histogram.h - a latency histogram with power-of-two buckets; the last bucket is unbounded.
 *
 * Not atomic: one thread or an existing lock must own it. Adding a sample costs a few instructions.
 */
#ifndef RAFTFS_BASE_HISTOGRAM_H
#define RAFTFS_BASE_HISTOGRAM_H

#include <stdint.h>

enum {
    HISTOGRAM_LEAST_BITS = 4, /* the first bucket: up to 16 us */
    HISTOGRAM_BUCKETS = 21,   /* the second to last: up to 8.4 s */
};

struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS];
    uint64_t sum_us;
};

/* A bucket's inclusive upper bound. Does not apply to the last bucket. */
static inline uint64_t histogram_limit_us(unsigned bucket)
{
    return (uint64_t)1 << (HISTOGRAM_LEAST_BITS + bucket);
}

static inline void histogram_add(struct histogram *h, uint64_t took_us)
{
    uint64_t above = (took_us ? took_us - 1 : 0) >> HISTOGRAM_LEAST_BITS;
    unsigned bucket = above ? 64 - (unsigned)__builtin_clzll(above) : 0;
    h->counts[bucket < HISTOGRAM_BUCKETS ? bucket : HISTOGRAM_BUCKETS - 1]++;
    h->sum_us += took_us;
}

#endif
