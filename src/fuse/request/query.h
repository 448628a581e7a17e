/* SPDX-License-Identifier: MIT */
/*
 * query.h - a request reads the store.
 *
 * A *query* runs on the loop, where it must not wait. If it would have to (-EAGAIN), it runs again
 * on a thread that may (query_lanes.h). It also runs again after a failure of the disk, and after
 * corruption has been repaired. What is in a snapshot is read on that thread alone.
 *
 * So a query must give the same answer however often it has been tried. It cannot change the
 * request, and each try starts with a result of zeros. It uses the store, and nothing else of the
 * mount.
 *
 * Thread: the loop's, except the query itself.
 */
#ifndef RAFTFS_FUSE_REQUEST_QUERY_H
#define RAFTFS_FUSE_REQUEST_QUERY_H

#include "base/buf.h"
#include "fuse/request/query_lanes.h"
#include "store/store.h"

struct request;

struct query_result {
    struct store_attr attr;
    struct buf *value;      /* a reference, which goes with the result */
    size_t bytes;           /* that the query has put into the request's `out` */
    uint64_t number;        /* an offset, an inode, an index or flags: the query says which */
    struct store_lock lock; /* GETLK's */
};

typedef int query_fn(const struct request *r, struct query_result *result);

/* A request's; private to query.c but for `may_wait` and, while that is set, `job`. */
struct query {
    query_fn *run;
    void (*then)(struct request *r);
    bool may_wait; /* this try runs on a thread that may wait */
    bool is_open;  /* it is about a file of a snapshot that is open */
    bool failed;   /* one of the request's queries has, and was repeated */
    struct query_job job;
};

/* `then` runs with r->result filled in, and r->status as the query has returned it. */
void request_ask(struct request *r, query_fn *run, void (*then)(struct request *r));

#endif
