/* SPDX-License-Identifier: MIT */
/*
 * held_requests.h - the queue of requests that have been read, but cannot be served yet.
 *
 * They are kept as the kernel sent them, and offered for admission again every 10 ms, oldest first.
 * connection.c admits them as if they had just been read, so they need no record of why they wait:
 *
 *     request/reply_threads.h      too many of the user's replies are blocked
 *     keeper/takeover_admission.h  the store lags behind what the last daemon had shown
 *     keeper/takeover.h            the last daemon had read the request, and it is repeated
 *     epoch_change.h               the tree is being replaced
 *
 * The kernel tells only of the first signal. So an INTERRUPT is held behind its request, and ends
 * that with EINTR once the caller is dying. No held request is handed over: a suspension waits
 * until the queue is empty, and has its own for what it leaves to the successor.
 *
 * Thread: the loop's, or any before the loop runs.
 */
#ifndef RAFTFS_FUSE_HELD_REQUESTS_H
#define RAFTFS_FUSE_HELD_REQUESTS_H

#include "formats/handover.h"
#include "fuse/request/timer.h"

struct fuse_in_header;
struct mount;

struct held_requests {
    struct mount *mount;
    struct handover queue;
    struct timer poll; /* runs while there are any */
};

/* Keeps a copy. */
void held_requests_add(struct mount *m, const struct fuse_in_header *in);

/* False: the request that the INTERRUPT names is not held. */
bool held_requests_interrupt(struct mount *m, const struct fuse_in_header *interrupt);

/* Offers them for admission now. */
void held_requests_serve(struct mount *m);

static inline bool held_requests_exist(const struct held_requests *held)
{
    return timer_runs(&held->poll);
}

#endif
