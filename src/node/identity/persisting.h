/* SPDX-License-Identifier: MIT */
/*
 * persisting.h - keeps DIR/identity up to date while the node runs.
 *
 * The loop owns node->dir and must not wait for a disk, so a worker thread writes a copy of it.
 * Changes made meanwhile are written next.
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
    bool joins;       /* the copy is the first with the state `member` */
    bool has_boot_id; /* the copy records this boot ID */
    bool boot_id_recorded;
    int status;
    uint64_t retry_us;    /* earliest retry after a failure */
    bool warned;          /* of the failure to record the boot ID */
    uint64_t reported_us; /* any other failure */
};

/* Records the cluster of a joining directory, and waits for the disk; false: it cannot. */
bool node_adopt_cluster(struct node *node, uint64_t cluster);

/* Call after changing node->dir. */
void node_persist_identity(struct node *node);

/*
 * Whether the boot ID is recorded, which opening a session requires. If not, starts recording it
 * once there is a leader, and sets when to call again. Afterwards it retries a write that failed.
 */
bool node_record_boot_id(struct node *node, uint64_t now_us, uint64_t *again_us);

#endif
