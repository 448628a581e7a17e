/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_FILE_LAYER_H
#define RAFTFS_FUSE_FILE_LAYER_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/map.h"
#include "fuse/file/pins.h"
#include "fuse/file/submit.h"
#include "fuse/file/txn_replacements.h"
#include "fuse/file/writeback_errors.h"

struct file_layer {
    struct list handles; /* newest first */
    struct map handle_ids;
    struct list executed;    /* inodes of running programs, newest first */
    struct list newly_paged; /* inodes, since a lock was last released (pages/mappings.h) */
    uint32_t paged_inodes;   /* of which the kernel may have pages, but for shared memory */
    struct pins pins;
    struct replacements replacements;
    struct map kept;          /* removed inodes, by number (kept.h) */
    uint32_t kept_releases;   /* of those, that are running */
    struct map listings;      /* of open directories (listings.h) */
    uint32_t changing;        /* requests that wait for the result of their change */
    uint64_t unknown_changes; /* so far: their outcome was unknown (lock/wal_locks.h) */
    enum submit_fault next_fault;
    struct submit_pause pause;
    struct writeback_errors writeback_errors;

    struct list creating; /* commands that may find a file, newest first (kept.h) */
    atomic_bool is_creating;

    atomic_uint tree_replacements; /* as by a snapshot, which tells of no change and no end */

    pthread_mutex_t open_lock; /* for other threads; held for microseconds (inode.h) */
    struct map inodes;         /* in use, by number */
    struct map aliases;        /* by the number that the kernel uses */
};

static inline void file_layer_init(struct file_layer *layer)
{
    list_init(&layer->handles);
    map_init(&layer->handle_ids);
    list_init(&layer->executed);
    list_init(&layer->newly_paged);
    pins_init(&layer->pins);
    list_init(&layer->replacements.watches);
    map_init(&layer->kept);
    list_init(&layer->creating);
    map_init(&layer->listings);
    list_init(&layer->pause.held);
    pthread_mutex_init(&layer->open_lock, NULL);
    map_init(&layer->inodes);
    map_init(&layer->aliases);
}

#endif
