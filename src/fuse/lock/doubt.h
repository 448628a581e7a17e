/* SPDX-License-Identifier: MIT */
/*
 * doubt.h - a mount that cannot tell whether it still has its locks asks the log.
 *
 * The mount is *in doubt* once its lease has lapsed (store/locks/lapses.h), or may have lapsed or
 * ended unnoticed: after a long silence, a snapshot, a reconnection, a handover or a replayed
 * grant. It then sends a *probe*: an UNLOCK of no file that names the lease, which members of every
 * release understand. That resumes the lease, or is refused because it has ended.
 *
 * Until then, a handle that has or had a lock is *doubted*. If the lease has ended, all of those
 * are lost (fence.h): a holder that has unlocked since may have read its successor's work before.
 *
 * Changes go on in doubt, and name the lease, so the store refuses them if it has ended. None is
 * sent again. But a change names no lease if it is certainly a *bystander's*:
 *
 *   - it arrived in doubt;
 *   - /proc shows that its process would not be fenced if the doubted handles were lost, and
 *     that neither it nor an ancestor is exiting, or has a close(2) that is yet to send its FLUSH;
 *   - no writeback of such a handle's file has failed, after which a close(2) may send no FLUSH;
 *   - no such handle was closed since it arrived, so that /proc has shown the holders of then. All
 *     requests that wait in the kernel are read before that is concluded.
 *
 * The process of a deferred change is its opener, and those of a page are all that may map it.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_DOUBT_H
#define RAFTFS_FUSE_LOCK_DOUBT_H

#include "fuse/request/hooks.h"

/* Calls `done` as fence_check() does, or with FENCE_BYSTANDER. */
void doubt_check_fence(struct mount *m, struct fence_origin origin,
                       void (*done)(void *ctx, int status), void *ctx);

/* FLUSH or RELEASE. */
void doubt_note_close(const struct handle *handle);

#endif
