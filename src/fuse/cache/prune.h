/* SPDX-License-Identifier: MIT */
/*
 * prune.h - asks the kernel to evict unused inodes, which bounds the daemon's memory.
 *
 * The daemon has a record of each inode that the kernel caches (kernel_cache_record.h), and the
 * kernel evicts only when memory is short. Without consistency=local a cached inode saves no
 * request, so beyond PRUNE_KEPT inodes each new one has the two least recently used pruned. Two,
 * because the kernel keeps those that are in use, and directories with a negative entry: their
 * number then bounds the total, and the work stays proportional to the lookups.
 *
 * FUSE_NOTIFY_PRUNE (Linux 6.18) evicts as memory pressure does. An older kernel is left alone:
 * invalidating names instead would detach mounts on them.
 *
 * Thread: the notifier's or the relay's, since evicting an inode may wait for its pages.
 */
#ifndef RAFTFS_FUSE_PRUNE_H
#define RAFTFS_FUSE_PRUNE_H

#include <stdint.h>

enum {
    PRUNE_KEPT = 16 * 1024,
    PRUNE_PER_INODE = 2,
    PRUNE_BATCH = 256, /* inodes in one notification */
};

/* 0; -EINVAL from a kernel that cannot prune; or another negative errno. */
int prune_send(int fuse_fd, const uint64_t nodeids[PRUNE_BATCH]);

#endif
