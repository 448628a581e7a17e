/* SPDX-License-Identifier: MIT */
/*
 * query_lanes.h - shares libuv's pool, so that control work never queues behind users' queries.
 *
 * The pool is one queue, first in, first out. So a query that must wait for the disk (query.h) goes
 * there through a *lane*, which lets QUERY_LANE_WIDTH run at a time and queues the others. Each
 * kind of cost has its own: a small lookup waits neither for large files nor for long listings.
 *
 * *Control work* has no lane, and the rest of the threads: lock checks, the path to .status, and
 * all that the node itself gives to the pool, such as the searches for expired leases and files.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_QUERY_LANES_H
#define RAFTFS_FUSE_REQUEST_QUERY_LANES_H

#include <stdint.h>
#include <uv.h>

#include "base/list.h"

enum query_lane {
    QUERY_LANE_NAMES,   /* lookups, attributes and directories */
    QUERY_LANE_CONTENT, /* reads of files */
    QUERY_LANE_SPECIAL, /* transactions, history and lists, which may read the whole tree */
    QUERY_LANES,
    QUERY_CONTROL = QUERY_LANES,
};

enum { QUERY_LANE_WIDTH = 3, QUERY_POOL_THREADS = (QUERY_LANES + 1) * QUERY_LANE_WIDTH };

/* A mount's. */
struct query_lanes {
    uv_loop_t *loop;
    struct list queued[QUERY_LANES];
    unsigned running_count[QUERY_LANES];
    struct list running; /* in all lanes, oldest first */
};

/* A query's. Its owner sets `work.data`, and all up to `lanes`. */
struct query_job {
    uv_work_t work;
    enum query_lane lane;
    uv_work_cb run;
    uv_work_cb done; /* on the loop; may submit the job again */
    struct query_lanes *lanes;
    struct list_link link;
    uint64_t began_us;          /* 0: it is queued in its lane */
    _Atomic(uint64_t) since_us; /* since then, or its last read (store/sqlite/waiting.h) */
};

/* Sets the size of libuv's pool. Before the process has threads. */
void query_lanes_size_pool(void);

void query_lanes_init(struct query_lanes *lanes, uv_loop_t *loop);
void query_lanes_submit(struct query_lanes *lanes, struct query_job *job);

/* Since when a submitted job has not advanced, or while it is queued, its lane; 0: it is excused.
 */
uint64_t query_lanes_still_since_us(const struct query_job *job);

/* Whether queries are queued, or one has run for long: they will not all end in a moment. */
bool query_lanes_are_busy(const struct query_lanes *lanes, uint64_t now_us);

#endif
