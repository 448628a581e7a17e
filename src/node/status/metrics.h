/* SPDX-License-Identifier: MIT */
/*
 * metrics.h - formats .raft/metrics in the Prometheus text format.
 *
 * Each line names the cluster and the node, so that one collector can read several nodes of a host.
 * Metrics are only ever added, because dashboards and alerts use their names. Nothing here waits
 * for a quorum. Any thread.
 */
#ifndef RAFTFS_NODE_METRICS_H
#define RAFTFS_NODE_METRICS_H

#include "base/array.h"
#include "base/histogram.h"
#include "daemon/health_conditions.h"
#include "daemon/timeouts.h"
#include "disk/file.h"
#include "disk/journal.h"
#include "fuse/request/op_stats.h"
#include "node/clients/clients.h"
#include "node/history/usage.h"
#include "node/repair/scrub_state.h"
#include "node/status/clock_skew.h"
#include "raft/driver/member_details.h"
#include "store/snapshot/snapshot.h"
#include "store/store.h"

/* The inputs: copies, or owned by the calling thread. */
struct metrics_source {
    const struct raft_net_identity *identity;
    const struct raft_driver_status *raft;
    const struct clock_skew *clocks;      /* of its members */
    const struct member_details *details; /* likewise */
    const struct key_ids *own_keys;
    const struct store_totals *store;
    const struct snapshot *snapshot; /* the newest; index 0: there is none */
    enum health_condition health;
    bool falls_back;
    uint8_t stalls; /* enum raft_stall */
    struct timing_out timing_out;
    uint32_t level; /* as applied */
    uint64_t uptime_ms;
    uint64_t log_bytes;
    struct disk_space disk;     /* of the data directory */
    enum journal_state journal; /* likewise */
    uint64_t stored_bytes;      /* in use in store.db */
    uint64_t writable_bytes;    /* as `df` shows it */
    const struct histogram *changes_took;
    const struct histogram *log_took;
    uint64_t overdue_rewrites; /* ended by this node as the leader */
    struct scrub_state scrub;
    struct recorder_usage history;
    const struct op_stats *fuse;
    const struct clients_counts *clients; /* NULL: it serves none */
    const struct array *volumes;          /* struct store_volume */
};

/* Bytes written to `out`, at most out_bytes - 1 and then a NUL. */
size_t metrics_format(const struct metrics_source *source, char *out, size_t out_bytes);

#endif
