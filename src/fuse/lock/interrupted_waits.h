/* SPDX-License-Identifier: MIT */
/*
 * interrupted_waits.h - remembers the place of a wait for a lock that a signal has ended.
 *
 * A signal ends a wait, and FUSE does not say whether the caller will repeat it. So the waiter
 * leaves the queue, and reserves nothing. If the same thread asks for the same lock within a
 * second, it returns to its place by RESUME_WAIT (store/locks/locks.h).
 *
 * Counterexample: processes with a timer that fires more often than a commit takes. Each would join
 * the end of the queue and leave it before its turn, for ever, although the lock is free.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_INTERRUPTED_WAITS_H
#define RAFTFS_FUSE_LOCK_INTERRUPTED_WAITS_H

#include "fuse/lock/lock_request.h"

void interrupted_waits_add(const struct lock_request *l, uint64_t place);

/* Returns the place that this request had before a signal, and forgets it. 0: it had none. */
uint64_t interrupted_waits_take(const struct lock_request *l);

void interrupted_waits_free(struct mount *m);

#endif
