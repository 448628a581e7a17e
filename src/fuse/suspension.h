/* SPDX-License-Identifier: MIT */
/*
 * suspension.h - brings a mount to rest for a restart in place.
 *
 * The channel is *paused*, so that new requests wait in the kernel, and running ones finish. Three
 * kinds may wait without a deadline, or for a caller that is paused now: a blocking lock, a READ of
 * events or of a file that is being rewritten, and an OPEN of such a file. They have changed
 * nothing yet, so they are *handed over* as the kernel sent them, and the successor serves them
 * afresh.
 *
 * Anything else that waits may need a request that is not read: an invalidation needs a kernel
 * lock, a writeback its WRITEs, a LOOKUP the first write of a deferred creation. Then the mount
 * serves for a moment, and pauses again. If it finds no rest for half a minute it gives up.
 *
 * Thread: the loop's, except suspension_wait().
 */
#ifndef RAFTFS_FUSE_SUSPENSION_H
#define RAFTFS_FUSE_SUSPENSION_H

#include <semaphore.h>

#include "base/handover.h"
#include "base/inbox.h"
#include "fuse/request/timer.h"

struct mount;

enum { SUSPENSION_LIMIT_S = 30 };

/* A mount's. */
struct suspension {
    struct inbox_item begin;
    sem_t ended;
    struct timer poll;
    uint64_t until_us;     /* when it gives up */
    uint64_t paused_us;    /* since when */
    uint64_t patience_us;  /* with parked requests */
    bool committed;        /* there is no way back */
    bool done;             /* nothing runs, and nothing is sent any more */
    struct array requests; /* that are handed over, newest first */
    uint64_t lock_ticket;  /* in the successor: of the request that is being served afresh, or 0 */
};

/* Returns true once the mount is at rest; false if it has given up, and serves as before. */
bool suspension_wait(struct mount *m);

void suspension_save(struct mount *m, struct handover *h);

/* The last step of restoring: serves the requests that were handed over. */
void suspension_restore(struct mount *m, const struct handover *h);

#endif
