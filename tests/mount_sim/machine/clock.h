/* SPDX-License-Identifier: MIT */
/*
 * clock.h - simulated time, behind clock_gettime(2) and the calls that sleep.
 *
 * Time passes only while all fibers wait, and then jumps to the first that is due. Reading it does
 * not advance it. All nodes have the same clock, unless a script sets one wrong.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_CLOCK_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_CLOCK_H

#include <stdint.h>
#include <time.h>

#define NEVER UINT64_MAX

enum { MS = 1000, SECOND = 1000 * MS };

/* CLOCK_MONOTONIC. Only fiber.c sets it. */
extern uint64_t clock_us;

/* What each node's clock_gettime(2) adds to CLOCK_REALTIME. */
extern uint64_t clock_ahead_us[];

/* The value of clock_us at which that clock shows this time. */
uint64_t clock_us_at(clockid_t clock, const struct timespec *time);

#endif
