/* SPDX-License-Identifier: MIT */
/*
 * lock_request.h - the state of a GETLK, SETLK or SETLKW request.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_LOCK_REQUEST_H
#define RAFTFS_FUSE_LOCK_LOCK_REQUEST_H

#include "fuse/request/request.h"

struct lock_request {
    struct request request;
    struct command lock; /* LOCK, AWAIT_LOCK or UNLOCK */
    bool expected;       /* counted by its owner (held_locks.h) */
    bool retried;        /* it has had a failed UNLOCK sent again */
    bool recorded;       /* a lock table knows that it waits */

    /* While it waits (lock_waiters.h). */
    uint64_t place; /* in the cluster's queue, or 0 */
    uint32_t stalled_s;
};

static inline struct lock_request *lock_request_of(struct request *r)
{
    return request_state(r, struct lock_request);
}

#endif
