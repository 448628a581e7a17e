/* SPDX-License-Identifier: MIT */
/*
 * suspension.h - brings a mount to rest for a restart in place.
 *
 * The channel is *paused*, so that new requests wait in the kernel, and running ones finish. Those
 * that wait for a lock or an event, or are parked (request.h), may be waiting for a caller that is
 * paused now. They have changed nothing yet, so they are *handed over* as the kernel sent them, and
 * the successor serves them afresh.
 *
 * An invalidation may need a request that is not read: one that holds a kernel lock, or the WRITEs
 * of a writeback. Then the mount serves for a moment, and pauses again. Requests that would wait
 * for further invalidations are *held back* meanwhile, and handed over unserved; otherwise a loop
 * of them would prevent the restart. So are invalidations for which no request waits. If the mount
 * finds no rest for half a minute, or cannot commit its retained bytes (writeback/failed_pages.h),
 * it gives up.
 *
 * It also serves while queries wait long for the disk, since lock checks must not wait for those.
 * Further reads are held back meanwhile.
 *
 * A planned stop cannot be refused, so it caps the timeout (base/timeout_cap.h) and outwaits its
 * requests. One that then fails without effect, as a read or an unsent change does, is *left* to
 * the successor: it is held back in place of its reply. A change that was sent may still land, so
 * it cannot be served afresh, and fails.
 *
 * The successor of a stop may come after the leader has ended this node's claims, or never. So a
 * stop serves until the rewrites in progress have ended or are idle, and holds back what would
 * begin more.
 *
 * Thread: the loop's, except suspension_wait().
 */
#ifndef RAFTFS_FUSE_SUSPENSION_H
#define RAFTFS_FUSE_SUSPENSION_H

#include <semaphore.h>

#include "base/inbox.h"
#include "formats/handover.h"
#include "fuse/request/timer.h"

struct fuse_in_header;
struct mount;
struct request;

/* A mount's. */
struct suspension {
    struct mount *mount;
    struct inbox_item begin;
    sem_t ended;
    struct timer poll;
    uint64_t began_us;
    unsigned limit_s; /* after which it gives up */
    bool is_for_stop;
    bool needs_requests;       /* at the last poll */
    bool committed;            /* there is no way back */
    int writeback_error;       /* for which it has given up, or 0 */
    struct handover held_back; /* requests, oldest first */
    struct array requests;     /* that are handed over, newest first */
};

/* After which it gives up. */
unsigned suspension_limit_s(const struct mount *m, bool is_for_stop);

/* Returns true once the mount is at rest; false if it has given up, and serves as before. */
bool suspension_wait(struct mount *m, bool is_for_stop);

/* Of each request that is read. True: it is kept, and must not be served. */
bool suspension_hold_back(struct mount *m, const struct fuse_in_header *in);

/* For request_leave_to_successor(). */
bool suspension_leave(struct request *r);

void suspension_save(struct mount *m, struct handover *h);

/* The last step of restoring: serves the requests that were handed over. */
void suspension_restore(struct mount *m, const struct handover *h);

#endif
