/* SPDX-License-Identifier: MIT */
/*
 * status_files.h - the status and metrics of a -nomount node, as ordinary files.
 *
 * DIR/.status and DIR/.raft/metrics have the text of a mount's special files. Each is replaced
 * atomically every 15 seconds, and soon after the members, leader or quorum change. They are
 * removed when the node exits. An older file means that the node died or cannot write, and
 * raftfsctl treats it as no answer.
 *
 * The files are world-readable; the data directory's mode, at first owner-only, controls access.
 *
 * Threads: the loop formats the text, and a worker thread writes it.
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
    char *status; /* the texts being written */
    char *metrics;
    int failure; /* of the last write: 0 or a negative errno */
    uint64_t reported_us;
};

/* Before the loop runs. The files exist when this returns. */
void status_files_start(struct node *node);

/* After the loop has exited. */
void status_files_remove(struct node *node);

/* Call when role, term, leader, quorum or members change. Does nothing if there is a mount. */
void status_files_changed(struct node *node);

#endif
