/* SPDX-License-Identifier: MIT */
/*
 * foreign.h - what no program on this node has changed, as inotify(7) would tell it.
 *
 * Made of what the store says that a command has touched. Pure; any thread.
 */
#ifndef RAFTFS_FUSE_RELAY_FOREIGN_H
#define RAFTFS_FUSE_RELAY_FOREIGN_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "store/store.h"

enum foreign_kind {
    FOREIGN_NONE,
    FOREIGN_MADE,    /* `ino` has the name `at` */
    FOREIGN_REMOVED, /* it has lost it */
    FOREIGN_MOVED,   /* from there to `to`, where `replaced` was, if anything */
    FOREIGN_SWAPPED, /* likewise, and `replaced` is at `at` */
    FOREIGN_WRITTEN, /* content; the name is not known */
    FOREIGN_TOUCHED, /* attributes alone; likewise */
};

struct foreign_place {
    uint64_t dir;
    char name[NAME_MAX + 1];
};

struct foreign {
    enum foreign_kind kind;
    bool directory; /* where a name changes: `ino` is one */
    bool own;       /* MADE or REMOVED by a program on this node, which the kernel has told */
    uint64_t after; /* the highest store_attr.version before it */
    uint64_t ino;
    uint64_t replaced;
    struct foreign_place at;
    struct foreign_place to;
};

/* The change that items[*next] completes, or FOREIGN_NONE; moves *next behind it. */
struct foreign foreign_change(const struct store_touched *items, uint32_t count, uint32_t *next);

/* The name that an item adds or removes, whatever command that is a part of. */
struct foreign foreign_name(const struct store_touched *item);

static inline bool foreign_moves(const struct foreign *change)
{
    return change->kind == FOREIGN_MOVED || change->kind == FOREIGN_SWAPPED;
}

static inline bool foreign_is_of_inode(const struct foreign *change)
{
    return change->kind == FOREIGN_WRITTEN || change->kind == FOREIGN_TOUCHED;
}

#endif
