/* SPDX-License-Identifier: MIT */
/*
 * timeout_watch.h - finds out whether this node's requests time out (daemon/timeouts.h), and what
 * is slow. progress_watch.h logs that, and tells the other members.
 *
 * While requests wait or fail, each sample notes what the node is busy with: its disk, a link, or
 * nothing, in which case it waits for others. What it has lately found most often is the
 * *bottleneck*.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_TIMEOUT_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_TIMEOUT_WATCH_H

#include "node/status/stall_text.h"

struct node;

/* All zero at first. */
struct timeout_watch {
    struct timeouts timeouts;
    uint32_t samples[BOTTLENECKS]; /* that have found each; older ones count for less */
};

/* With each sample of progress_watch.h. `uploads`: raft_driver_upload_advances(). */
void timeout_watch_sample(struct node *node, const struct raft_driver_progress *raft, bool uploads,
                          uint64_t now_us);

enum bottleneck timeout_watch_bottleneck(const struct timeout_watch *watch);

#endif
