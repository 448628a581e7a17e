/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a mount (mount_state.h) and of a request (request/request.h). */
#ifndef RAFTFS_FUSE_CACHE_STATE_H
#define RAFTFS_FUSE_CACHE_STATE_H

#include "fuse/cache/flusher.h"
#include "fuse/cache/notify.h"
#include "fuse/cache/size_push.h"
#include "fuse/cache/size_refresh.h"

struct request_caching {
    bool rechecks;        /* its query tests the caller's permission (permission_recheck.h) */
    uint64_t rewalked_at; /* the index since which its user has walked to it again, if known */

    /* cached_volumes.h */
    uint64_t cached_at; /* the applied index before its query; 0: it is not in a cached volume */
    bool lacks_volume;
    bool is_misled;             /* this open may have come by an outdated name */
    struct name_wait name_wait; /* of a creation, a lock, or a LOOKUP's probe (rename_race.h) */

    struct {
        uint64_t old_parent; /* 0: it has not waited */
        uint64_t batch;
        uint64_t busy_us;
    } move; /* moved_directories.h */
};

struct cache_layer {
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
