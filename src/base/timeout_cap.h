/* SPDX-License-Identifier: MIT */
/*
 * timeout_cap.h - the longest that anything but a program's file operation waits for a quorum.
 *
 * A long -o timeout lets programs outwait an outage. It must not slow down those who operate the
 * node: starts, stops, admin requests and `health:` use the *capped* timeout.
 */
#ifndef RAFTFS_BASE_TIMEOUT_CAP_H
#define RAFTFS_BASE_TIMEOUT_CAP_H

#include <stdint.h>

enum { TIMEOUT_CAP_S = 30, TIMEOUT_CAP_MS = TIMEOUT_CAP_S * 1000 };

static inline uint32_t timeout_capped_ms(uint32_t timeout_ms)
{
    return timeout_ms < TIMEOUT_CAP_MS ? timeout_ms : TIMEOUT_CAP_MS;
}

#endif
