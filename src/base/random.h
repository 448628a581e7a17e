/* SPDX-License-Identifier: MIT */
/*
 * random.h - unpredictable numbers from the kernel, for callers that cannot handle a failure.
 *
 * It takes the place of arc4random(3), which needs glibc 2.36: the programs must run on 2.34
 * (packaging/check-glibc.sh). Each call is a system call. Any thread.
 */
#ifndef RAFTFS_BASE_RANDOM_H
#define RAFTFS_BASE_RANDOM_H

#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/random.h>

#include "base/report.h"

static inline uint64_t random_u64(void)
{
    uint64_t value;
    /* So few bytes are never returned in part. Only the wait for entropy at boot is interrupted. */
    while (getrandom(&value, sizeof(value), 0) < 0)
        if (errno != EINTR)
            report_fatal("cannot get random numbers: getrandom: %s", strerror(errno));
    return value;
}

/* From 0 to limit - 1. The bias of the remainder is below 2^-32. */
static inline uint32_t random_below(uint32_t limit)
{
    assert(limit > 0);
    return (uint32_t)(random_u64() % limit);
}

#endif
