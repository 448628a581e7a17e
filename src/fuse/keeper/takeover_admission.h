/* SPDX-License-Identifier: MIT */
/*
 * takeover_admission.h - admits requests on a mount that was taken over (takeover.h).
 *
 * Three things of the dead daemon's can still reach this one:
 *
 *     its handles    Those that could not be restored are stale, and give ESTALE.
 *     its replies    The store commits late, so it may be *behind* what programs have seen.
 *                    Requests wait for it. If that takes too long they are served, but no handle of
 *                    that daemon's can read until the store has caught up. Neither applies to reads
 *                    of an open file whose own last change the store has.
 *                    No signal interrupts a FLUSH, writeback or AIO. The first needs no store,
 *                    and such a WRITE is served early, so that a process can end
 *                    (writeback/dying_callers.h).
 *     its replayer   It is killed with its daemon (inotify/replayer.h), but may be in the middle of
 *                    a call, which this daemon would take for a real change.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_KEEPER_TAKEOVER_ADMISSION_H
#define RAFTFS_FUSE_KEEPER_TAKEOVER_ADMISSION_H

#include <stdint.h>

struct fuse_in_header;
struct mount;

/* A mount's; all zero unless it was taken over. */
struct takeover_admission {
    uint64_t since_us;
};

/* Whether the request must wait for the store. */
bool takeover_admission_holds(struct mount *m, const struct fuse_in_header *in);

/* False: it was answered, and must not be served. */
bool takeover_admission_admit(struct mount *m, const struct fuse_in_header *in);

/* The handle that a request names, or 0. Of a copy, it is the source. */
uint64_t takeover_admission_handle_of(const struct fuse_in_header *in);

#endif
