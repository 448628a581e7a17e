/* SPDX-License-Identifier: MIT */
/*
 * release_wait.h - waits for all that must be committed before a lock is released or weakened.
 *
 * The next holder must find all that the last one did. So a release waits, in this order, for
 *
 *   1. the search for its holders' deferred changes (release_order.h);
 *   2. the commit of those, and of the changes of closed files (rewrite/deferred.h);
 *   3. the commit of retained bytes (writeback/failed_pages.h).
 *
 * After each commit it goes on at 2. Dirty pages were written back before (pages/mappings.h): that
 * may leave retained bytes, and needs a caller, which RELEASE lacks.
 *
 * An outage ends the wait with its error. So does a refusal, such as ENOSPC, if the command is a
 * LOCK. An UNLOCK must work on a full disk: it passes the change, or drops the bytes.
 *
 * The wait cannot be cancelled. A request that owns it is not parked, and is detached if its caller
 * is killed (writeback/dying_callers.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_RELEASE_WAIT_H
#define RAFTFS_FUSE_LOCK_RELEASE_WAIT_H

#include "fuse/request/waiter.h"
#include "fuse/rewrite/deferred.h"

struct lock_owner;
struct release_wait;

/* Runs at once or later, with 0 or a negative errno. */
typedef void release_wait_fn(struct release_wait *wait, int status);

/* Embedded in what releases. */
struct release_wait {
    struct mount *mount;
    const struct command *lock; /* borrowed */
    release_wait_fn *done;
    struct deferred_horizon horizon;
    bool is_searching;
    struct waiter waiter;
    uint64_t retained_ino;
    int lost_status; /* for which retained bytes were dropped, or 0 */
};

/* `lock` is the UNLOCK or the LOCK. Changes of files that are opened later do not precede it. */
void release_wait_init(struct release_wait *wait, struct mount *m, const struct command *lock,
                       release_wait_fn *done);

/* `holder` need not outlast the call. Without one, as after an outage, the wait begins at 2. */
void release_wait_start(struct release_wait *wait, const struct lock_owner *holder);

static inline bool release_wait_is_pending(const struct release_wait *wait)
{
    return wait->is_searching || list_is_linked(&wait->waiter.link);
}

#endif
