/* SPDX-License-Identifier: MIT */
/*
 * txn_directories.h - a transaction removes no directory in which this node is creating a file.
 *
 * A deferred creation (file/deferred.h) is not in the store yet, so its directory looks empty.
 * rmdir(2) holds that directory's lock and can wait for its creations. A transaction holds no lock,
 * and resolves its paths only when it is applied. So one that deletes or renames any directory
 * waits for all pending creations, and no creation is deferred until it is answered.
 *
 * Thread: the loop's, except the query.
 */
#ifndef RAFTFS_FUSE_SPECIAL_TXN_DIRECTORIES_H
#define RAFTFS_FUSE_SPECIAL_TXN_DIRECTORIES_H

#include "fuse/request/query.h"
#include "fuse/special/txn_text.h"

/* A query's body. result->number: whether a removal or `rename` names a directory of the store. */
int txn_directories_find(struct store *store, const struct txn_text *text,
                         struct query_result *result);

#endif
