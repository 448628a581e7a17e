/* SPDX-License-Identifier: MIT */
/*
 * status_files.h - the status and metrics of a -nomount node, as ordinary files.
 *
 * DIR/.status and DIR/.raft/metrics have the text of a mount's special files. Each is replaced
 * atomically every 15 seconds, and soon after the members, leader, quorum, keys or health change.
 * They are removed when the node exits, and voided if it dies (status_guard.h). An older file means
 * that the node hangs or cannot write, or that the machine went down. raftfsctl treats it as no
 * answer, and so do the alerts, for which its raftfs_uptime_seconds stops rising.
 *
 * The files are world-readable; the data directory's mode, at first owner-only, controls access.
 *
 * Threads: the loop formats the text, and a worker thread writes it.
 */
#ifndef RAFTFS_NODE_STATUS_FILES_H
#define RAFTFS_NODE_STATUS_FILES_H

#include <stdint.h>

#include <uv.h>

#include "node/status/status_guard.h"

struct node;

struct status_files {
    uv_timer_t timer;
    uv_work_t work;
    struct status_guard guard; /* the main thread's */
    bool writes;
    uint64_t due_ms; /* of the loop's clock */
    uint32_t gist;   /* of the texts written last: see gist_of() */
    char *status;    /* the texts being written */
    char *metrics;
    int failure; /* of the last write: 0 or a negative errno */
    uint64_t reported_us;
};

/* Before the loop runs. The files exist when this returns. */
void status_files_start(struct node *node);

/* After the loop has exited. The files stay for a restart in place. */
void status_files_stop(struct node *node, bool restarts);

/* In each pass of the loop: acts on node_announce_status(), unless there is a mount. */
void status_files_pump(struct node *node);

#endif
