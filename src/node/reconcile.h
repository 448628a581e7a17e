/* SPDX-License-Identifier: MIT */
/*
 * reconcile.h - tells the core at startup which index the store has applied, and restores a
 * snapshot if the store ends before the log begins.
 *
 * Thread: the one that starts the node.
 */
#ifndef RAFTFS_NODE_RECONCILE_H
#define RAFTFS_NODE_RECONCILE_H

#include "raft/driver/driver.h"
#include "store/store.h"

struct reconcile {
    struct store *store;
    const char *dir; /* the data directory */
    char log_dir[4096];
    struct raft_driver_start start; /* for the driver; points into this struct */
};

void reconcile_init(struct reconcile *reconcile, struct store *store, const char *dir);
void reconcile_close(struct reconcile *reconcile);

#endif
