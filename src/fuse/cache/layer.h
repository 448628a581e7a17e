/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_CACHE_LAYER_H
#define RAFTFS_FUSE_CACHE_LAYER_H

#include "fuse/cache/notify.h"
#include "fuse/pages/flusher.h"
#include "fuse/pages/size_push.h"
#include "fuse/pages/size_refresh.h"

struct cache_layer {
    struct mount *mount;
    struct notifier notifier; /* has a lock of its own, for other threads */
    struct flusher flusher;
    struct sizes sizes;
    struct size_pushes pushes;
    struct list extent_changes;    /* coherence.h */
    struct list extent_writebacks; /* apart, so that thousands do not search each other */
    struct list newly_paged;       /* inodes, since a lock was last released (mappings.h) */
    struct writeback *writeback; /* the latest that such a release has begun; NULL: all are done */
    bool has_left_pages;         /* unwritten, because the notifier had stopped */
    uint32_t paged_inodes;       /* of which the kernel may have pages, but for shared memory */
};

static inline void cache_layer_init(struct cache_layer *layer, struct mount *m, bool caches_names)
{
    notify_init(m, caches_names);
    list_init(&layer->pushes.due);
    list_init(&layer->pushes.doubted);
    list_init(&layer->extent_changes);
    list_init(&layer->extent_writebacks);
    list_init(&layer->newly_paged);
}

#endif
