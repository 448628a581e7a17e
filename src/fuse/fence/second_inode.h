/* SPDX-License-Identifier: MIT */
/*
 * second_inode.h - new users of shared memory share no page with processes that have lost its
 * locks.
 *
 * The kernel has one page cache for each inode. While a fenced process maps a file, its pages are
 * refused (fence.h), so new holders would be fenced too, and would see its stores until then. One
 * idle connection would block a SQLite or LMDB database.
 *
 * So if all handles of such a file are lost, its next OPEN gives it another cache number
 * (continuity/epoch.h), and fails with ESTALE. The kernel looks the name up again, and makes a
 * second inode. The lost handles stay with the first: they still read, but it is no longer
 * invalidated or opened. Only databases' shared memory is treated so, since the name loses its
 * inotify watches and bind mounts. If no number is free, the pages are shared.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_SECOND_INODE_H
#define RAFTFS_FUSE_FENCE_SECOND_INODE_H

struct handle;
struct inode;
struct request;

/* Before an OPEN has a handle. False: it must fail with ESTALE. */
bool second_inode_admit_open(const struct request *r);

/* Whether a fenced process must not get this new handle: it could map the new users' pages. */
bool second_inode_excludes_fenced(const struct handle *handle);

/* By the names that the kernel knows. */
bool second_inode_is_shared_memory(const struct inode *inode);

#endif
