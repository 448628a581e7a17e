/* SPDX-License-Identifier: MIT */
/*
 * durability.h - makes a node's buffered changes durable, in all volumes.
 *
 * Transactions are never buffered, so only a program that changes files by system calls needs this.
 * It opens .status before its changes, and calls fsync(2) on that after the last. That makes no
 * commit of its own, and returns at once if nothing is buffered, also without a quorum. EIO: the
 * node has lost buffered changes since the open.
 *
 * Any thread.
 */
#ifndef RAFTFS_ACCESS_DURABILITY_H
#define RAFTFS_ACCESS_DURABILITY_H

#include <fcntl.h>

#define DURABILITY_PATH ".status"

/* As openat(2). `mount_fd` is the mount's root. */
static inline int durability_open(int mount_fd)
{
    return openat(mount_fd, DURABILITY_PATH, O_RDONLY | O_CLOEXEC);
}

#endif
