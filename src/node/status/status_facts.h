/* SPDX-License-Identifier: MIT */
/*
 * status_facts.h - collects what .status and .raft/metrics show, from all rooms. status.h and
 * metrics.h format it.
 *
 * The functions are those of backend.h, and `ctx` is the node. Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_STATUS_FACTS_H
#define RAFTFS_NODE_STATUS_STATUS_FACTS_H

#include <stddef.h>
#include <stdint.h>

struct op_stats;

size_t status_facts_status(void *ctx, char *out, size_t out_bytes);
size_t status_facts_metrics(void *ctx, const struct op_stats *op_stats, char *out,
                            size_t out_bytes);

/* What can still be written, as df and the metrics show it. */
uint64_t status_facts_free_bytes(void *ctx);

#endif
