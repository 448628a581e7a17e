/* SPDX-License-Identifier: MIT */
#include "machine/random.h"

#include <string.h>

#include "schedule/outcome.h"

enum { STREAMS = 1024 };

#define GOLDEN UINT64_C(0x9e3779b97f4a7c15)

/* A hash table with open addressing. */
static struct stream {
    uint64_t key; /* 0: the slot is free */
    uint64_t drawn;
} streams[STREAMS];
static uint64_t timing_key;

/* SplitMix64. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

uint64_t random_key(const char *text, uint64_t number)
{
    uint64_t key = mix(number + GOLDEN);
    for (; *text; text++)
        key = (key ^ (uint8_t)*text) * GOLDEN;
    return mix(key) | 1;
}

void random_begin(uint64_t timing)
{
    timing_key = mix(timing + GOLDEN);
    memset(streams, 0, sizeof(streams));
}

static struct stream *find_stream(uint64_t key)
{
    for (uint64_t i = 0; i < STREAMS; i++) {
        struct stream *stream = &streams[(key / 2 + i) % STREAMS];
        if (stream->key == 0)
            stream->key = key;
        if (stream->key == key)
            return stream;
    }
    fail("simulator: more than %d random streams", STREAMS);
}

uint64_t random_below(const char *kind, uint64_t who, uint64_t below)
{
    struct stream *stream = find_stream(random_key(kind, who));
    const uint64_t number = mix((stream->key ^ timing_key) + ++stream->drawn * GOLDEN);
    return below ? number % below : 0;
}

bool random_chance(const char *kind, uint64_t who, unsigned one_in)
{
    return one_in && random_below(kind, who, one_in) == 0;
}
