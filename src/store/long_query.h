/* SPDX-License-Identifier: MIT */
/*
 * long_query.h - queries that may read the whole tree, and must not hold up writers meanwhile.
 *
 * A read transaction keeps every checkpoint from moving what was saved after it began. The
 * write-ahead log then grows to its limit, where changes wait. So a query that has run for a second
 * and has blocked a checkpoint *yields*: its transaction fails with QUERY_YIELDED. One that can
 * goes on in a new transaction. One that needs a single state starts again on a shadow
 * (sqlite/shadow.h), which blocks nothing; the pages that it has read are cached by then.
 *
 * Threads: any. On one that never waits, no query runs for that long.
 */
#ifndef RAFTFS_STORE_LONG_QUERY_H
#define RAFTFS_STORE_LONG_QUERY_H

#include <errno.h>

#include "store/sqlite/sql.h"

struct store;

enum { QUERY_YIELDED = -ERESTART };

struct long_query {
    struct store *store;
    uint64_t blocked_count; /* of checkpoints, when it began */
    uint64_t began_us;
};

/* As query_begin_saved(), for a transaction that may yield. `q` must outlive it. */
struct sql *long_query_begin(struct store *store, struct long_query *q, int *error);

/*
 * Runs `query` on one state, which has all that is applied. Returns its result, or SQLite's error.
 * It may be run again after a run that has failed.
 */
typedef int long_query_fn(struct sql *sql, void *ctx);
int long_query_run(struct store *store, long_query_fn *query, void *ctx);

/*
 * Before a query gives out results that it cannot take back: it neither yields nor is run again.
 * False: it has failed already, and must give out none.
 */
bool long_query_commit(struct sql *sql);

#endif
