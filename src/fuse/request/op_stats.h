/* SPDX-License-Identifier: MIT */
/*
 * op_stats.h - operation statistics: the latency of FUSE requests by operation, and how many failed
 * because of the cluster or the disk.
 *
 * A request is timed from the loop's wakeup to its reply, so the clock is read once per request and
 * once per wakeup. FORGET, RELEASE and reads of special files are not counted.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OP_STATS_H
#define RAFTFS_FUSE_OP_STATS_H

#include "base/histogram.h"
#include "fuse/opcodes.h"

/* Errors that a valid request can get. */
enum op_stats_failure {
    OP_STATS_EIO,
    OP_STATS_ENOSPC,
    OP_STATS_EROFS,
    OP_STATS_ETIMEDOUT,
    OP_STATS_FAILURES
};

/* Why a change of a buffered volume was committed by itself (buffer/admission.h). */
enum op_stats_unbuffered {
    OP_STATS_CREDENTIAL,
    OP_STATS_DISK_SPACE,
    OP_STATS_NO_DELEGATION,
    OP_STATS_CALLER,
    OP_STATS_UNPREDICTED,
    OP_STATS_FILE_IN_USE,
    OP_STATS_UNBUFFERED_CAUSES
};

struct op_stats {
    uint64_t woken_us;
    uint32_t opcode; /* of the request that is being read */
    struct histogram took[OPCODE_COUNT];
    uint64_t failures[OP_STATS_FAILURES];
    /* Written by the relay's thread (inotify/relay.h). */
    _Atomic(uint64_t) inotify_watches;
    _Atomic(uint64_t) inotify_replays;
    _Atomic(uint64_t) inotify_names_read;

    uint64_t kernel_inodes;    /* that the kernel has cached (cache/kernel_cache_record.h) */
    uint64_t fenced_processes; /* that stay fenced (fence/fenced_processes.h) */
    uint64_t fallback_reads;   /* requests that were answered without a quorum (fallback.h) */
    uint64_t rewrite_timeouts; /* rewrites that this mount has ended by time (rewrite/rewrite.h) */
    uint64_t lease_lapses;     /* of its lock lease, that it has heard of (lock/held_locks.h) */
    uint64_t lease_resumptions;
    uint64_t taken_files;
    uint64_t wal_locks; /* granted without a command (lock/wal_locks.h) */

    uint64_t buffered_losses; /* buffer/loss.h */
    uint64_t unbuffered[OP_STATS_UNBUFFERED_CAUSES];
};

void op_stats_add(struct op_stats *op_stats, uint32_t opcode, uint64_t since_us);

/* A reply with this status, 0 or a negative errno. */
void op_stats_status(struct op_stats *op_stats, int status);

/* "EIO" */
const char *op_stats_failure_name(enum op_stats_failure failure);

#endif
