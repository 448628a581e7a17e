/* SPDX-License-Identifier: MIT */
/*
 * status_files.h - what a node that mounts nothing tells an administrator of its machine.
 *
 * In place of a mount's special files, DIR/.status and DIR/.raft/metrics have the same text. They
 * are written anew every 15 seconds, and soon after members, leader or quorum have changed: each is
 * replaced whole. They are removed when the node ends. One that is older was left by a node that
 * died, or cannot write: raftfsctl takes it for no answer.
 *
 * They are for everybody whom the data directory lets through, which is only its owner at first.
 *
 * Thread: the loop's makes the text, and one that may wait for the disk writes it.
 */
#ifndef RAFTFS_NODE_STATUS_FILES_H
#define RAFTFS_NODE_STATUS_FILES_H

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

struct node;

struct status_files {
    uv_timer_t timer;
    uv_work_t work;
    bool writes;
    char *status; /* the texts on their way */
    char *metrics;
    int failure; /* a negative errno, of the last time */
    uint64_t reported_us;
};

/* Before the loop runs: the files are there when this returns. */
void status_files_start(struct node *node);

/* Once the loop has ended for good. */
void status_files_remove(struct node *node);

/* What poll(2) may wait for has changed. Does nothing if there is a mount. */
void status_files_changed(struct node *node);

#endif
