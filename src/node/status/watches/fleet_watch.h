/* SPDX-License-Identifier: MIT */
/*
 * fleet_watch.h - tells the operator about volumes and credentials, in metrics and in the log.
 *
 * Metrics must not wait for the disk, and a rename of any directory above a volume moves it. So the
 * main thread lists the volumes once a second, if entries were applied, and compares them with the
 * previous list. It warns when a volume with clients has moved, and when one is nearly full.
 *
 * Threads: as each function says.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_FLEET_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_FLEET_WATCH_H

#include <pthread.h>

#include "base/array.h"
#include "store/volumes.h"

enum { FLEET_WATCH_SHOWN = 500 }; /* volumes in the metrics: the fullest */

struct fleet_watch {
    /* The main thread's. */
    struct array volumes; /* in order of ID */
    struct array paths;
    uint64_t index; /* applied before they were listed */
    uint64_t rest_until_us;

    pthread_mutex_t lock;
    struct array shown; /* struct store_volume */
};

void fleet_watch_init(struct fleet_watch *w);
void fleet_watch_close(struct fleet_watch *w);

/* The main thread; may wait for the disk. */
void fleet_watch_check(struct fleet_watch *w, struct store *store);

/* A copy of `shown`, for array_free(). Any thread; never waits for the disk. */
struct array fleet_watch_shown(struct fleet_watch *w);

/* Logs the credential that a command has added or removed. Any thread. */
void fleet_watch_log_grant(const struct store_grant *grant, const char *author);

#endif
