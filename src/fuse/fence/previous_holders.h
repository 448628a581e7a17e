/* SPDX-License-Identifier: MIT */
/*
 * previous_holders.h - processes that have outlived the daemon which granted their locks.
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
#ifndef RAFTFS_FUSE_FENCE_PREVIOUS_HOLDERS_H
#define RAFTFS_FUSE_FENCE_PREVIOUS_HOLDERS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "fuse/caller/descriptors.h"

struct previous_holders;

/* NULL if no earlier mount there has left a lock. */
struct previous_holders *previous_holders_load(const char *mountpoint);
struct previous_holders *previous_holders_copy(const struct previous_holders *previous);
void previous_holders_free(struct previous_holders *previous); /* NULL is allowed */

/* The locked files, by their numbers in the store. */
size_t previous_holders_count(const struct previous_holders *previous);
uint64_t previous_holders_ino(const struct previous_holders *previous, size_t i);

bool previous_holders_had_locked(const struct previous_holders *previous, uint64_t ino);

/* Whether it is one of those on its dead mount. */
bool previous_holders_concern(const struct previous_holders *previous, struct file_id file);

/* Appends a `struct evidence` (search_cache.h) for each lock that the thread's process has lost. */
void previous_holders_examine(const struct previous_holders *previous, pid_t thread,
                              bool with_mappings, struct array *evidence);

/* The file of one such lock; 0: the process is no survivor. */
uint64_t previous_holders_file_of(const struct previous_holders *previous, pid_t process);

/* Any survivor, or 0. `likely` is examined first, to save the search. */
pid_t previous_holders_find(struct previous_holders *previous, pid_t likely);

#endif
