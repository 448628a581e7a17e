/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_REWRITE_LAYER_H
#define RAFTFS_FUSE_REWRITE_LAYER_H

#include "base/list.h"
#include "base/map.h"
#include "fuse/rewrite/rewrite_ending.h"

struct deferred_groups {
    struct map by_id;
    struct list all;
};

/* deferred_index.h */
struct deferred_index {
    struct deferred_groups openers;
    struct deferred_groups closers;
    struct list before_unlocks; /* the marked changes, and those of closed files */
};

struct rewrite_layer {
    struct mount *mount;
    struct list pending; /* all deferred changes, oldest first */
    struct list leaving; /* those of closed files */
    struct deferred_index deferred_index;
    struct list rewriters; /* that have a turn (rewrite.h) */
    size_t rewrite_copy_bytes;
    struct endings endings;
};

static inline void rewrite_layer_init(struct rewrite_layer *layer)
{
    list_init(&layer->pending);
    list_init(&layer->leaving);
    list_init(&layer->rewriters);
    endings_init(&layer->endings);
}

#endif
