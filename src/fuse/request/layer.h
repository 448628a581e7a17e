/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_REQUEST_LAYER_H
#define RAFTFS_FUSE_REQUEST_LAYER_H

#include "fuse/request/last_walk.h"
#include "fuse/request/op_stats.h"
#include "fuse/request/pacing.h"
#include "fuse/request/query_lanes.h"
#include "fuse/request/reply_threads.h"
#include "fuse/request/user_allowance.h"
#include "fuse/request/watchdog.h"
#include "store/types.h"

enum { MOUNT_ACTIVITY_SLOTS = 4096 };

/* The requests of one thread. */
struct request_activity {
    uint32_t outstanding;
    uint32_t finished; /* wraps around */
};

struct request_layer {
    struct mount *mount;
    struct reply_threads reply_threads;
    struct op_stats op_stats;
    struct watchdog watchdog;
    struct allowances allowances;
    struct pacing pacing;
    struct query_lanes query_lanes;
    struct map senders;          /* fair_share.c's */
    char *spare_out;             /* of the last large read (request_alloc_content()); NULL: none */
    struct store_attr root_attr; /* as GETATTR has read them last; ino 0: never */
    struct request_activity activity[MOUNT_ACTIVITY_SLOTS]; /* by thread id */
    uint64_t unconfirmed_us; /* when the last barrier with need_quorum timed out; 0: it did not */

    /* cache/permission_revocation.h: by thread, the nodeid that */
    struct walk looked;     /* it was told of last */
    struct walk retried;    /* was stale, so that it walks the path again */
    struct walk refused;    /* it has found in a root that it may not search */
    struct walk retried_at; /* not a nodeid: the applied index when it was told ESTALE */
    struct walk rewalks;    /* likewise, with a stage, by user and inode: of unidentified callers */

    /* cache/rename_race.h: by thread, the name that */
    struct walk found;   /* its last request has looked up */
    struct walk doubted; /* made the kernel repeat its call; by name: a decoy may have it */

    struct walk moved;  /* cache/moved_directories.h: the one that it was given last */
    struct walk probed; /* ops/capability_removal.h: the nodeid whose capability it has found */
};

static inline void request_layer_init(struct request_layer *layer, uv_loop_t *loop)
{
    list_init(&layer->watchdog.live);
    list_init(&layer->watchdog.waits);
    map_init(&layer->allowances.users);
    query_lanes_init(&layer->query_lanes, loop);
    map_init(&layer->senders);
}

static inline void request_layer_clear_walks(struct request_layer *layer)
{
    last_walk_clear(&layer->looked);
    last_walk_clear(&layer->retried);
    last_walk_clear(&layer->refused);
    last_walk_clear(&layer->retried_at);
    last_walk_clear(&layer->rewalks);
    last_walk_clear(&layer->found);
    last_walk_clear(&layer->doubted);
    last_walk_clear(&layer->moved);
    last_walk_clear(&layer->probed);
}

#endif
