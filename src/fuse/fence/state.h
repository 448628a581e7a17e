/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a mount (mount_state.h) and of a request (request/request.h). */
#ifndef RAFTFS_FUSE_FENCE_STATE_H
#define RAFTFS_FUSE_FENCE_STATE_H

#include "fuse/fence/fence.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/fence/resend_rules.h"

/* As they were when the request arrived. */
struct request_fencing {
    uint64_t lease;           /* of this node's locks (lock/held_locks.h) */
    uint64_t loss_mark;       /* resend_rules.h */
    bool has_waited_at_crash; /* keeper/waiting_at_crash.h */
};

struct fence_layer {
    struct fence fence;
    struct fenced_processes fenced;
    struct resend_rules resend_rules;
    struct timer backlog; /* keeper/waiting_at_crash.c's */
};

static inline void fence_layer_init(struct fence_layer *layer)
{
    fence_init(&layer->fence);
    map_init(&layer->fenced.members);
    resend_rules_init(&layer->resend_rules);
}

#endif
