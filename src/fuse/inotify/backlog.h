/* SPDX-License-Identifier: MIT */
/*
 * backlog.h - changes that are still to be told, in order and bounded: the oldest give way.
 *
 * The last ones count, since who is told of them looks at what is there. For the same reason a
 * change of content or attributes is not added while one of the same file waits, as far as `latest`
 * knows.
 */
#ifndef RAFTFS_FUSE_RELAY_BACKLOG_H
#define RAFTFS_FUSE_RELAY_BACKLOG_H

#include <stdint.h>

#include "fuse/inotify/foreign.h"

enum { BACKLOG_MAX = 4096 };

/* A ring; all zero is an empty one. */
struct backlog {
    struct foreign *changes;
    uint32_t *latest; /* by inode: the place of a change of content or attributes */
    uint32_t first;   /* places count on, modulo the capacity */
    uint32_t count;
    uint32_t capacity; /* at most BACKLOG_MAX; a power of two */
};

/* True: there was no room, and the oldest one is in *dropped. */
bool backlog_add(struct backlog *backlog, const struct foreign *change, struct foreign *dropped);

/* The oldest; false: there is none. */
bool backlog_take(struct backlog *backlog, struct foreign *change);

void backlog_free(struct backlog *backlog);

#endif
