/* SPDX-License-Identifier: MIT */
/*
 * release_order.h - which deferred changes (rewrite/deferred.h) precede the release of a lock.
 *
 * The next holder of a lock must find all that the last one did. But a release must not commit the
 * truncation of an unrelated `producer > key`, or readers would get an empty value. So it commits
 *
 *   - what a holder has opened, and what the releasing process has a descriptor of, or had until
 *     it exited;
 *   - what was opened while the lock was held, unless by a stranger.
 *
 * The *holders* are the processes that opened the locked file, took the lock and release it, and
 * their descendants that have inherited a descriptor with flock(2)'s lock. A *stranger* is a
 * process of which /proc shows that it descends from no holder, and has no descriptor of the locked
 * file. Processes outside the daemon's PID namespace cannot be told apart, and count as one.
 *
 * Only /proc tells what an opener is to the lock. So the work grows with the processes that have
 * deferred changes, but not with how many changes they have (rewrite/deferred_index.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_RELEASE_ORDER_H
#define RAFTFS_FUSE_LOCK_RELEASE_ORDER_H

#include <stdint.h>
#include <sys/types.h>

#include "fuse/rewrite/descriptor_match.h"

struct handle;
struct mount;

/* Of one owner's locks on one file. Ids are 0 if they are unknown. */
struct release_order {
    uint64_t since_handle; /* later handles were opened while it was held */
    uint64_t since_us;     /* clock_boot_us() */
    pid_t locker;
    pid_t session;  /* the locker's */
    pid_t releaser; /* or the last that has closed a descriptor, for RELEASE names no process */
};

/* The thread has taken its owner's first lock on a file. */
struct release_order release_order_begin(const struct mount *m, pid_t thread);

/* The thread releases or weakens the lock, or closes a descriptor that has it. */
void release_order_note_releaser(struct release_order *holders, pid_t thread);

/*
 * Marks the changes that precede the release, by deferred_precede_unlocks(), and calls `done`, at
 * once or later. The mount counts as running until then. `locked` is the handle that has the lock.
 */
void release_order_mark_changes(const struct release_order *holders, const struct handle *locked,
                                bool is_flock, void (*done)(void *ctx), void *ctx);

/* ---- The rule, for an inquiry ---- */

/* A lock that is being released. */
struct released_lock {
    struct release_order holders;
    pid_t opener; /* of its handle; a process */
    struct shared_handle handle;
    bool is_flock;
};

/*
 * Whether what a process has opened precedes the release. `is_under_lock`: while the lock was held,
 * and not before. Unknown if its ancestors are. Descriptors count only if they are seen.
 */
enum answer release_order_precedes(struct process_table *t, const struct released_lock *lock,
                                   pid_t opener, bool is_under_lock);

#endif
