/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_PAGES_LAYER_H
#define RAFTFS_FUSE_PAGES_LAYER_H

#include "fuse/pages/flusher.h"
#include "fuse/pages/size_push.h"
#include "fuse/pages/size_refresh.h"

struct pages_layer {
    struct mount *mount;
    struct flusher flusher;
    struct sizes sizes;
    struct size_pushes pushes;
    struct list extent_changes;    /* coherence.h */
    struct list extent_writebacks; /* apart, so that thousands do not search each other */
    struct writeback *writeback; /* the latest that such a release has begun; NULL: all are done */
    bool has_left_pages;         /* unwritten, because the notifier had stopped */
};

static inline void pages_layer_init(struct pages_layer *layer)
{
    list_init(&layer->pushes.due);
    list_init(&layer->pushes.doubted);
    list_init(&layer->extent_changes);
    list_init(&layer->extent_writebacks);
}

#endif
