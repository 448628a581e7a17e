/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_WRITEBACK_LAYER_H
#define RAFTFS_FUSE_WRITEBACK_LAYER_H

#include "fuse/writeback/dying_callers.h"
#include "fuse/writeback/failed_pages.h"

struct writeback_layer {
    struct mount *mount;
    struct failed_pages failed_pages;
    struct dying_callers dying_callers;
};

static inline void writeback_layer_init(struct writeback_layer *layer)
{
    failed_pages_init(&layer->failed_pages);
    list_init(&layer->dying_callers.behind);
}

#endif
