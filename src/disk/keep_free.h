/* SPDX-License-Identifier: MIT */
/*
 * keep_free.h - -o keep_free: the space that a node leaves to the other users of its disk.
 *
 * The disk is *low* while it has less free than the option says, and less than the data directory
 * occupies. The mount then refuses growing changes. Unlike a full disk (space.h), that concerns
 * neither Raft nor the store, so the node goes on applying, and a delete can cure it.
 *
 * Free space is asked for each time, without root's reserve, as the kubelet counts it. Measuring
 * the directory may wait for the disk, so between two measurements its size is an estimate.
 *
 * The state belongs to the process. The first two functions are the main thread's; else any thread.
 */
#ifndef RAFTFS_DISK_KEEP_FREE_H
#define RAFTFS_DISK_KEEP_FREE_H

#include <stdbool.h>
#include <stdint.h>

struct keep_free {
    uint64_t bytes;
    double percent; /* of the disk; at most one of them is not 0 */
};

/* Before the node runs. `data_dir` must last. */
void keep_free_init(struct keep_free option, const char *data_dir);

/* Once a second. */
void keep_free_measure(void);

bool keep_free_is_on(void);

/* Whether the disk is low once the directory has grown by so much. */
bool keep_free_is_low(uint64_t more_bytes);

/* Whether a change of this size may be made. If so, it is added to the estimate. */
bool keep_free_admit(uint64_t bytes);

/* For `health:`, with the data directory. */
#define KEEP_FREE_HEALTH \
    "disk low: writes here fail because of -o keep_free. Delete files, or free up space for %s"

#endif
