/* SPDX-License-Identifier: MIT */
/*
 * persisting.h - keeps DIR/identity up to date while the node runs.
 *
 * The loop owns node->dir and must not wait for a disk, so a worker thread writes a copy of it.
 * Changes made meanwhile are written next, and a write that fails is repeated every second. That
 * also goes for the end of joining: a start that still finds `joining` learns it from the store.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_PERSISTING_H
#define RAFTFS_NODE_IDENTITY_PERSISTING_H

#include <uv.h>

#include "node/identity/datadir.h"

struct node;

struct persisting {
    uv_work_t work;
    struct datadir copy;
    bool writing;
    bool outdated;    /* node->dir changed during the write */
    bool joins;       /* the copy has the state `member`, and the file not yet */
    bool has_boot_id; /* the copy records this boot ID */
    bool boot_id_recorded;
    int status;
    uint64_t retry_us;    /* earliest retry after a failure */
    int boot_error;       /* of the last try to record the boot ID */
    uint64_t reported_us; /* any other failure */
};

/* Records the cluster of a joining directory, and waits for the disk. 0 or a negative errno. */
int node_adopt_cluster(struct node *node, uint64_t cluster);

/* Call after changing node->dir. */
void node_persist_identity(struct node *node);

/*
 * Whether the boot ID is recorded, which opening a session requires. If not, starts recording it
 * once there is a leader, and sets when to call again. Afterwards it retries a write that failed.
 */
bool node_record_boot_id(struct node *node, uint64_t now_us, uint64_t *again_us);

#endif
