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
 * Thread: any but the loop's, for /proc is read; survivors_load() and survivors_had_locked() any.
 * The list never changes.
 */
#ifndef RAFTFS_FUSE_LOCK_SURVIVORS_H
#define RAFTFS_FUSE_LOCK_SURVIVORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct survivors;

/* NULL if no earlier mount there has left a lock. */
struct survivors *survivors_load(const char *mountpoint);
void survivors_free(struct survivors *survivors); /* NULL is allowed */

bool survivors_had_locked(const struct survivors *survivors, uint64_t ino);

/* Whether the thread's process is one. Files that `is_excused`, which may be NULL, do not count. */
bool survivors_include(const struct survivors *survivors, pid_t thread,
                       bool (*is_excused)(const void *ctx, uint64_t ino), const void *ctx);

/* Any survivor, or 0. `likely` is examined first, to save the search. */
pid_t survivors_find(const struct survivors *survivors, pid_t likely);

#endif
