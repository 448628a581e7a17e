/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of struct mount (mount_state.h). */
#ifndef RAFTFS_FUSE_FENCE_STATE_H
#define RAFTFS_FUSE_FENCE_STATE_H

#include "fuse/fence/fence.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/fence/resend_rules.h"

struct fence_layer {
    struct fence fence;
    struct fenced_processes fenced;
    struct resend_rules resend_rules;
};

static inline void fence_layer_init(struct fence_layer *layer)
{
    fence_init(&layer->fence);
    map_init(&layer->fenced.members);
    resend_rules_init(&layer->resend_rules);
}

#endif
