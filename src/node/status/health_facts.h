/* SPDX-License-Identifier: MIT */
/*
 * health_facts.h - collects the facts for the `health:` line, from all rooms. health.h words them.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_HEALTH_FACTS_H
#define RAFTFS_NODE_STATUS_HEALTH_FACTS_H

#include "node/status/health.h"

struct node;

/* For health_watch_line(), which all others call. */
void health_facts_describe(struct node *node, const struct raft_driver_status *raft,
                           struct health *out);

#endif
