/* SPDX-License-Identifier: MIT */
/*
 * verdict.h - DIR/diverged: records that a majority has outvoted this node's store.
 *
 * A diverged store passes its scrub. Without the record, a restart would serve it again until
 * enough of the others have reported. The file exists until the store is repaired, and is void for
 * another incarnation or cluster. It is written on libuv's pool, one write at a time.
 *
 * Thread: the loop; verdict_load() before it runs.
 */
#ifndef RAFTFS_NODE_REPAIR_VERDICT_H
#define RAFTFS_NODE_REPAIR_VERDICT_H

#include <uv.h>

#include "node/repair/divergence.h"

struct node;

struct verdict_record {
    uint64_t incarnation;
    uint64_t cluster;
    uint64_t index;
    uint64_t count; /* 0: the file does not exist */
    uint64_t ids[RAFT_MAX_MEMBERS];
};

struct verdict {
    struct node *node;
    struct majority majority; /* that has outvoted this node */
    uv_work_t work;
    struct verdict_record record; /* what the file has, or is being given */
    bool writing;
    int status;
};

/* Sets `majority`. 0, or a negative errno with node.why. */
int verdict_load(struct verdict *verdict, struct node *node);

/* Brings the file up to date with `majority`, and then logs a new verdict. */
void verdict_save(struct verdict *verdict);

#endif
