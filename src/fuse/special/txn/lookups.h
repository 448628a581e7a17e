/* SPDX-License-Identifier: MIT */
/*
 * lookups.h - which files and volumes a transaction's paths lead to on this replica.
 *
 * Thread: a query's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_TXN_LOOKUPS_H
#define RAFTFS_FUSE_SPECIAL_TXN_LOOKUPS_H

#include "fuse/request/query.h"
#include "fuse/special/txn/text.h"

/* A query's body. result->value: the u64 numbers of the files that a `put` or `rename` names. */
int txn_lookups_find_files(struct store *store, const struct txn_text *text,
                           struct query_result *result);

/*
 * Likewise. result->value: the u32 volumes that the steps change, with 0 for outside any.
 * result->attr: the oldest file that they remove, rename or replace; its mode is 0 without one.
 */
int txn_lookups_find_volumes(struct store *store, const struct txn_text *text,
                             struct query_result *result);

#endif
