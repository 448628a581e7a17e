/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_CACHE_LAYER_H
#define RAFTFS_FUSE_CACHE_LAYER_H

#include "fuse/cache/notify.h"

struct cache_layer {
    struct notifier notifier; /* has a lock of its own, for other threads */
    struct list openings;     /* own_descriptor.h */
};

#endif
