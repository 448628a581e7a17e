/* SPDX-License-Identifier: MIT */
/*
 * health_watch.h - wakes the pollers of .status when the `health:` line changes.
 *
 * The line is computed from many facts, and most of them announce no change. So it is computed once
 * a second, and every computation is compared with the previous one, also those for a reader: a
 * reader that has seen a short-lived line must be woken when that ends.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_HEALTH_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_HEALTH_WATCH_H

#include "node/status/health.h"

struct node;

/* All zero at first. */
struct health_watch {
    uint32_t gist; /* a checksum of the last line, without its durations and counts */
    uint64_t due_us;
};

/* The `health:` line of .status, and its condition. */
void health_watch_line(struct node *node, const struct raft_driver_status *raft,
                       struct health *out);

/* Computes the line now, and returns its gist. */
uint32_t health_watch_check(struct node *node);

/* In each iteration of the loop. The net's tick makes sure that there are. */
void health_watch_pump(struct node *node, uint64_t now_us);

#endif
