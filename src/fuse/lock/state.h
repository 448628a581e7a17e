/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_LOCK_STATE_H
#define RAFTFS_FUSE_LOCK_STATE_H

#include "fuse/fence/fence.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/fence/resend_rules.h"
#include "fuse/lock/held_locks.h"
#include "fuse/writeback/dying_callers.h"
#include "fuse/writeback/failed_pages.h"

struct lock_room {
    struct held_locks held;
    struct fence fence;
    struct retained retained;
    struct exits exits;
    struct fenced_processes fenced;
    struct suspects suspects;
};

static inline void lock_room_init(struct lock_room *room)
{
    list_init(&room->held.waiting);
    list_init(&room->held.sent);
    list_init(&room->held.tests);
    list_init(&room->held.checks);
    room->held.trusted_until_us = UINT64_MAX;
    map_init(&room->held.interrupted);
    fence_init(&room->fence);
    retained_init(&room->retained);
    list_init(&room->exits.behind);
    map_init(&room->fenced.members);
    suspects_init(&room->suspects);
}

#endif
