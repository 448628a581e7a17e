/* SPDX-License-Identifier: MIT */
/*
 * kernel_cache.h - which names and permissions the kernel may have cached.
 *
 * Each reply that gives the kernel a name adds it, FORGET removes the inode. So a change can be
 * compared with what the kernel goes by, and all of it can be taken back when the whole tree was
 * replaced. No lock of its own: the notifier's guards it.
 */
#ifndef RAFTFS_FUSE_KERNEL_CACHE_H
#define RAFTFS_FUSE_KERNEL_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "store/store.h"

/* By what the kernel checks permissions. */
struct kernel_access {
    uint32_t mode; /* 0: it has no attributes, and will ask */
    uint32_t uid;
    uint32_t gid;
    uint32_t has_xattrs; /* an access control list may be among them */
};

struct kernel_cache {
    struct map inodes;
    struct kernel_access root; /* which is never looked up or forgotten */
};

void kernel_cache_init(struct kernel_cache *cache);
void kernel_cache_close(struct kernel_cache *cache);

/* The kernel is told of the inode, under this name, once more. */
void kernel_cache_add(struct kernel_cache *cache, uint64_t ino, uint64_t dir, const char *name);
void kernel_cache_forget(struct kernel_cache *cache, uint64_t ino, uint64_t lookups);

/* If the change made or removed a name, the inode has it, or has it no more. */
void kernel_cache_follow(struct kernel_cache *cache, const struct store_touched *change);

/* The kernel is told of the inode's attributes. */
void kernel_cache_set_access(struct kernel_cache *cache, uint64_t ino,
                             const struct store_attr *attr);

/*
 * Whether the kernel may permit what this change forbids: a mode, an owner or a list is another, or
 * a directory has another place. Attributes are to be taken back then, and count as gone.
 */
bool kernel_cache_is_outdated(struct kernel_cache *cache, const struct store_touched *change);

/* All names and inodes, as if each had been touched. */
void kernel_cache_list(const struct kernel_cache *cache,
                       void (*each)(void *ctx, const struct store_touched *item), void *ctx);

#endif
