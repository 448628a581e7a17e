/* SPDX-License-Identifier: MIT */
#include "base/rare.h"

#ifdef RAFTFS_HOOKS

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static uint64_t seed;
static unsigned percent[RARE_PATHS];
static _Atomic uint64_t asked[RARE_PATHS];

/* SplitMix64. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9U;
    x = (x ^ x >> 27) * 0x94d049bb133111ebU;
    return x ^ x >> 31;
}

static void read_seed(void)
{
    static const unsigned choices[] = {0, 5, 25, 75};
    const char *text = getenv("RAFTFS_RARE_SEED");
    if (!text || !*text)
        return;
    seed = mix(strtoull(text, NULL, 10) + 1);
    for (unsigned path = 0; path < RARE_PATHS; path++)
        percent[path] = choices[mix(seed + path) % (sizeof(choices) / sizeof(choices[0]))];
}

bool rare(enum rare_path path)
{
    pthread_once(&once, read_seed);
    return percent[path] && mix(seed + ++asked[path] * RARE_PATHS + path) % 100 < percent[path];
}

#else

bool rare(enum rare_path path)
{
    (void)path;
    return false;
}

#endif
