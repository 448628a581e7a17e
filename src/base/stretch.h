/* SPDX-License-Identifier: MIT */
/*
 * stretch.h - makes a test build stretch deadlines that a slow machine would miss.
 *
 * Whole values and "no empty value" hold only for a writer that is prompt: after a deadline the
 * rewrite ends, or the deferred change is committed alone. On a loaded machine any writer misses
 * 250 ms sooner or later, so a test of those promises would have to excuse some wrong results.
 * Instead, each such deadline, and each that must outlast one, is written as
 *
 *     if (w->idle_ms >= stretched(IDLE_MS))
 *
 * So are the few other times after which a peer or the mount counts as silent, and the one
 * after which the kernel must have taken an answer (fuse/cache/permission_recheck.h).
 *
 * stretched() gives the duration itself, unless this is a test build (meson.build) and
 * RAFTFS_STRETCH is set in the environment: then it is that many times as long. Nodes of one
 * cluster need the same factor.
 *
 * Any thread.
 */
#ifndef RAFTFS_BASE_STRETCH_H
#define RAFTFS_BASE_STRETCH_H

#include <stdint.h>

uint64_t stretched(uint64_t duration);

/* Overrides the environment. For a unit test, while no mount exists. */
void stretch_set(uint64_t new_factor);

#endif
