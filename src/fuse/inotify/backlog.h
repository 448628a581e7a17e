/* SPDX-License-Identifier: MIT */
/*
 * backlog.h - a bounded queue of changes that are still to be replayed: the oldest are dropped.
 *
 * The newest count, since a watcher then looks at what is there. For the same reason a change of
 * content or attributes is merged into a queued one of the same inode and name, if `latest` finds
 * it.
 *
 * No lock of its own.
 */
#ifndef RAFTFS_FUSE_INOTIFY_BACKLOG_H
#define RAFTFS_FUSE_INOTIFY_BACKLOG_H

#include <stdint.h>

#include "store/store.h"

enum { BACKLOG_MAX = 4096 };

/* A ring; all zero is an empty one. */
struct backlog {
    struct store_change *changes;
    uint32_t *latest; /* by inode: the position of a change of content or attributes */
    uint32_t first;   /* positions count on, modulo the capacity */
    uint32_t count;
    uint32_t capacity; /* at most BACKLOG_MAX; a power of two */
};

/* True: it was full, and the oldest one is in *dropped. */
bool backlog_add(struct backlog *backlog, const struct store_change *change,
                 struct store_change *dropped);

/* The oldest; false: there is none. */
bool backlog_take(struct backlog *backlog, struct store_change *change);

/* Whether one of the next few changes gives this name to an inode. */
bool backlog_links(const struct backlog *backlog, const struct store_name *name);

void backlog_free(struct backlog *backlog);

#endif
