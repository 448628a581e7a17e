/* SPDX-License-Identifier: MIT */
#include "fuse/request/walk.h"

void walk_note(struct walk *walk, pid_t thread, uint64_t nodeid)
{
    if (thread <= 0)
        return;
    walk->last[thread % WALK_THREADS].thread = thread;
    walk->last[thread % WALK_THREADS].nodeid = nodeid;
}

uint64_t walk_take(struct walk *walk, pid_t thread)
{
    if (thread <= 0 || walk->last[thread % WALK_THREADS].thread != thread)
        return 0;
    walk->last[thread % WALK_THREADS].thread = 0;
    return walk->last[thread % WALK_THREADS].nodeid;
}
