/* SPDX-License-Identifier: MIT */
/*
 * lock_list.h - all replicated locks and their waiters, for an operator.
 *
 * Errors are as for the queries of store.h. It may read all names of the tree, so call it on a
 * thread that may wait.
 */
#ifndef RAFTFS_STORE_LOCK_LIST_H
#define RAFTFS_STORE_LOCK_LIST_H

#include "store/store.h"

struct store_listed_lock {
    struct store_lock lock;
    uint64_t ino;
    const char *path; /* without a leading slash; NULL: it has none, or none within PATH_MAX */
    bool whole;       /* flock(2)'s */
    bool waiting;
    bool lapsed;
    uint64_t writer; /* the member, as store_writer() names it; 0 for a client */
    char client[STORE_CREDENTIAL_NAME_BYTES + 1]; /* "" for a member, and after its revocation */
    bool of_client;
    bool lost;     /* only its file, process and node are known */
    bool has_user; /* instead of the process */
    uint32_t user;
};

/* False ends the list. */
typedef bool store_listed_lock_fn(void *ctx, const struct store_listed_lock *lock);

/*
 * File by file: the holders, then the waiters of each kind in order. -EOPNOTSUPP below
 * LEVEL_LOCK_QUEUES, where the store does not know them all. The caller's `own` locks, which only
 * its node knows, get their paths. The lost ones come last.
 */
int store_list_locks(struct store *store, const struct store_listed_lock *own, size_t own_count,
                     store_listed_lock_fn *each, void *ctx);

#endif
