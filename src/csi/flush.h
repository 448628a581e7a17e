/* SPDX-License-Identifier: MIT */
/*
 * flush.h - makes this host's buffered changes durable before a pod counts as gone.
 *
 * A pod must be able to end while the daemon hangs, and only the daemon knows whether a volume has
 * become buffered since it was published. So for a volume that was not, another thread asks, and is
 * abandoned after a short time. A mount that is gone has nothing left to commit.
 *
 * Thread: a call's.
 */
#ifndef RAFTFS_CSI_FLUSH_H
#define RAFTFS_CSI_FLUSH_H

/* 0; -EIO: changes were lost meanwhile; or, only with `is_buffered`, -ETIMEDOUT: try again. */
int flush_changes(bool is_buffered);

#endif
