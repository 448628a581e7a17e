/* SPDX-License-Identifier: MIT */
/*
 * shrink.h - makes a failing schedule as short as it can, while it fails in the same way.
 *
 * It drops programs, then lines, then conditions, until nothing more can go. Each dropped step
 * shifts the others in time, so a shorter text that passes is also tried under a few other timings.
 */
#ifndef RAFTFS_MOUNT_SIM_SHRINK_H
#define RAFTFS_MOUNT_SIM_SHRINK_H

#include <stdint.h>

/* `kind` is that of its verdict. The new text names its timing. The caller frees it. */
char *shrink_schedule(const char *text, uint64_t timing, uint64_t kind);

#endif
