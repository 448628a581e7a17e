/* SPDX-License-Identifier: MIT */
#include "base/stretch.h"

#ifdef RAFTFS_HOOKS

#include <pthread.h>
#include <stdlib.h>

#include "base/report.h"

enum { MOST_FACTOR = 1000 };

static pthread_once_t once = PTHREAD_ONCE_INIT;
static uint64_t factor = 1;

static void read_factor(void)
{
    const char *text = getenv("RAFTFS_STRETCH");
    char *end;
    if (!text || !*text)
        return;
    factor = strtoull(text, &end, 10);
    if (*end || factor < 1 || factor > MOST_FACTOR)
        report_fatal("RAFTFS_STRETCH must be a whole number from 1 to %d", MOST_FACTOR);
}

uint64_t stretched(uint64_t duration)
{
    pthread_once(&once, read_factor);
    return duration * factor;
}

void stretch_set(uint64_t new_factor)
{
    pthread_once(&once, read_factor);
    factor = new_factor;
}

#else

uint64_t stretched(uint64_t duration)
{
    return duration;
}

void stretch_set(uint64_t new_factor)
{
    (void)new_factor;
}

#endif
