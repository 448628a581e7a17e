/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_FENCE_LAYER_H
#define RAFTFS_FUSE_FENCE_LAYER_H

#include "fuse/fence/fence.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/fence/resend_rules.h"

struct fence_layer {
    struct mount *mount;
    struct list lost; /* handles whose locks were */
    struct fence fence;
    struct fenced_processes fenced;
    struct resend_rules resend_rules;
    struct timer backlog; /* keeper/waiting_at_crash.c's */
};

static inline void fence_layer_init(struct fence_layer *layer)
{
    list_init(&layer->lost);
    fence_init(&layer->fence);
    map_init(&layer->fenced.members);
    resend_rules_init(&layer->resend_rules);
}

#define fence_for_each_lost(type, handle, m) \
    list_for_each_entry (type, handle, &(m)->fencing->lost, fence.of_lost)

#endif
