/* SPDX-License-Identifier: MIT */
/*
 * filing.h - keeps DIR/identity up to date while the node runs.
 *
 * The loop owns node->dir, and must not wait for a disk. So another thread writes a copy of it;
 * what has changed meanwhile is written next.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_FILING_H
#define RAFTFS_NODE_IDENTITY_FILING_H

#include <uv.h>

#include "node/identity/datadir.h"

struct node;

struct filing {
    uv_work_t work;
    struct datadir copy;
    bool writes;
    bool outdated; /* the copy, by something that is to be on disk */
    bool joins;    /* the copy is the first that says member */
    bool counts;   /* it counts this start */
    bool counted;
    int status;
    uint64_t retry_us; /* this start is not counted before */
    bool told;         /* that it cannot be */
};

/* node->dir has changed. */
void node_file_identity(struct node *node);

/*
 * Whether this start is on file, as it must be to open a session. If not, begins to put it there
 * once there is a leader, and says when to call again.
 */
bool node_counts_start(struct node *node, uint64_t now_us, uint64_t *again_us);

#endif
