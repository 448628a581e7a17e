/* SPDX-License-Identifier: MIT */
/*
 * keep_free.h - -o keep_free: the space that a node leaves to the other users of its disk.
 *
 * The *limit* is reached when the disk has less free than the option says, and less than the data
 * directory occupies. The room is how much the directory may grow until then.
 *
 * Some of the directory is *spare*: the node can free it by itself. The owners of those files
 * report their sizes here, and free them as the room runs out, in the order of keep_free_part. The
 * disk is *low* if there would be no room even without them. The mount then refuses growing
 * changes. So a write does not fail while the space is being freed, or during a backup.
 *
 * Unlike a full disk (space.h), a low one concerns neither Raft nor the store, so the node goes on
 * applying, and a delete can cure it.
 *
 * Free space is asked for each time, without root's reserve, as the kubelet counts it. Measuring
 * the directory may wait for the disk, so between two measurements its size is an estimate.
 *
 * The state belongs to the process. The first two functions are the main thread's; else any thread.
 */
#ifndef RAFTFS_DISK_KEEP_FREE_H
#define RAFTFS_DISK_KEEP_FREE_H

#include <stdint.h>

struct keep_free {
    uint64_t bytes;
    double percent; /* of the disk; at most one of them is not 0 */
};

enum keep_free_part {
    KEEP_FREE_LOG,          /* all but its newest segments, unless a member needs them */
    KEEP_FREE_WAL,          /* SQLite's; what it holds is in the ballast too, and counts there */
    KEEP_FREE_SNAPSHOTS,    /* the complete ones */
    KEEP_FREE_NEW_SNAPSHOT, /* the one that is being taken */
    KEEP_FREE_HISTORY,
    KEEP_FREE_REST /* is not spare */
};

/* Before the node runs. `data_dir` must last. */
void keep_free_init(struct keep_free option, const char *data_dir);

/* Once a second. */
void keep_free_measure(void);

bool keep_free_is_on(void);

void keep_free_set_spare(enum keep_free_part part, uint64_t bytes);

/*
 * The same after files were deleted. If the disk would be low until it shows their space as free,
 * this waits for that first. Any thread that may wait.
 */
void keep_free_settle_spare(enum keep_free_part part, uint64_t bytes);

/* Whether the part has anything to spare, and it is needed. */
bool keep_free_wants(enum keep_free_part part);

/* The room once the parts before `kept` are freed. It may be negative. INT64_MAX: no limit. */
int64_t keep_free_room(enum keep_free_part kept);

/* How many bytes of changes the mount would accept. */
uint64_t keep_free_writable(void);

/* Whether the disk is low once the directory has grown by so much. */
bool keep_free_is_low(uint64_t more_bytes);

/* Whether a change of this size may be made. If so, it is added to the estimate. */
bool keep_free_admit(uint64_t bytes);

/* For `health:`, with the data directory. */
#define KEEP_FREE_HEALTH \
    "disk low: writes here fail because of -o keep_free. Delete files, or free up space for %s"

#endif
