/* SPDX-License-Identifier: MIT */
/*
 * previous_holders.h - processes that have outlived the daemon which granted their locks.
 *
 * Such a process still has a descriptor or a mapping of a dead mount, through which it held a lock
 * when that mount's daemon ended (lock_record.h). That descriptor is lost (fence.h).
 *
 * /proc shows a descriptor's device, file and access mode. The dead mount's other handles are not
 * known. So every descriptor that matches an entry of the record is lost. That costs a waiter
 * little, since it has to close the dead descriptor anyway.
 *
 * No RELEASE says when the last of them has gone, so fenced_processes.h searches /proc for them.
 * That misses a descriptor in a socket. But to keep the locks without a holder would make every
 * later change search /proc.
 *
 * Thread: any; previous_holders_held() an inquiry's.
 */
#ifndef RAFTFS_FUSE_FENCE_PREVIOUS_HOLDERS_H
#define RAFTFS_FUSE_FENCE_PREVIOUS_HOLDERS_H

#include "base/array.h"
#include "fuse/caller/process_table.h"
#include "fuse/fence/lock_record.h"

/* A lock of a dead mount. The arrays below are of these. */
struct dead_lock {
    struct lock_record_entry entry;
    dev_t device;
    char record[LOCK_RECORD_PATH_BYTES];
};

struct array previous_holders_load(const char *mountpoint);

/* Those whose device number no other mount has got since. */
struct array previous_holders_copy(const struct array *dead_locks);

bool previous_holders_had_locked(const struct array *dead_locks, uint64_t ino);

/* Whether it is one of the locked files, on its dead mount. */
bool previous_holders_concern(const struct array *dead_locks, struct file_id file);

/* Whether a live thread's process may have held it. *number is set if a descriptor shows that. */
bool previous_holders_held(struct process_table *t, const struct dead_lock *lock, pid_t thread,
                           bool with_mappings, int *number);

struct previous_holder {
    pid_t process;
    uint64_t ino; /* of one of its locks */
};

/*
 * Searches all processes, in an inquiry. Of a holder and its descendants it adds only the highest
 * to `found`, which stays empty only if none is left. False if the processes cannot be listed.
 */
bool previous_holders_find(struct process_table *t, const struct array *dead_locks,
                           struct array *found);

#endif
