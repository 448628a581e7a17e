/* SPDX-License-Identifier: MIT */
/*
 * survivors.h - processes that have outlived the daemon which granted their locks.
 *
 * A *survivor* still has a descriptor or a mapping of a dead mount, through which it held a lock
 * when that mount's daemon ended (lock_record.h). That descriptor is lost (fence.h).
 *
 * /proc shows a descriptor's device, file and access mode. One that matches an entry is sound only
 * if the entry's opener still has the file, and kcmp(2) tells the two descriptors apart.
 *
 * No RELEASE says when the last survivor has gone, so /proc is searched for them.
 *
 * Thread: an inquiry's for the functions that look at processes; otherwise any. The list never
 * changes.
 */
#ifndef RAFTFS_FUSE_FENCE_SURVIVORS_H
#define RAFTFS_FUSE_FENCE_SURVIVORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "fuse/caller/descriptors.h"

struct survivors;

/* NULL if no earlier mount there has left a lock. */
struct survivors *survivors_load(const char *mountpoint);
struct survivors *survivors_copy(const struct survivors *survivors);
void survivors_free(struct survivors *survivors); /* NULL is allowed */

/* The locked files, by their numbers in the store. */
size_t survivors_count(const struct survivors *survivors);
uint64_t survivors_ino(const struct survivors *survivors, size_t i);

bool survivors_had_locked(const struct survivors *survivors, uint64_t ino);

/* Whether it is one of those on its dead mount. */
bool survivors_concern(const struct survivors *survivors, struct file_id file);

/* Appends a `struct evidence` (findings.h) for each lock that the thread's process has lost. */
void survivors_examine(const struct survivors *survivors, pid_t thread, bool with_mappings,
                       struct array *evidence);

/* The file of one such lock; 0: the process is no survivor. */
uint64_t survivors_file_of(const struct survivors *survivors, pid_t process);

/* Any survivor, or 0. `likely` is examined first, to save the search. */
pid_t survivors_find(struct survivors *survivors, pid_t likely);

#endif
