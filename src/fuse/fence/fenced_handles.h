/* SPDX-License-Identifier: MIT */
/*
 * fenced_handles.h - after a loss, finds the handles whose pages and deferred changes must not
 * land.
 *
 * A deferred change and a mapped page have no caller, and their process may be gone when they are
 * sent. So a scan judges their handles now, by the processes that use them (handle_users.h). A
 * handle that a fenced process uses is fenced (fence.h). One that a suspect uses loses its waiting
 * changes (resend_rules.h), except in shared memory that it has locked. If that is unknown, a
 * mapped file is fenced: better EIO than stale pages.
 *
 * A fenced process cannot use its other locks, and a successor would wait for them. So after a lock
 * was taken (lock/held_locks.h), the files of those locks are lost too, and another scan follows.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCED_HANDLES_H
#define RAFTFS_FUSE_FENCE_FENCED_HANDLES_H

struct inode;
struct mount;

/* Loses the handles that have a lock on the file, or are doubted. */
void fenced_handles_lose_file(struct inode *inode);

/* After the last fence_lose() of a loss. All changes wait until the scan has ended. */
void fenced_handles_find(struct mount *m);

#endif
