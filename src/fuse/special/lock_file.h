/* SPDX-License-Identifier: MIT */
/*
 * lock_file.h - .raft/locks: a line for each lock of the cluster and for each waiter, as of the
 * open. raftfs-files(7) has the format.
 *
 * It shows names from the whole tree, so it is for root and the node's user, and only on members.
 * As F_GETLK, it needs a quorum whatever the mount's consistency.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_LOCK_FILE_H
#define RAFTFS_FUSE_SPECIAL_LOCK_FILE_H

#include <fuse_lowlevel.h>

/* For reading only. Replies. */
void lock_file_open(fuse_req_t req, const struct fuse_file_info *fi);

#endif
