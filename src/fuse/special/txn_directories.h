/* SPDX-License-Identifier: MIT */
/*
 * txn_directories.h - a transaction removes no directory in which this node is creating a file.
 *
 * A deferred creation (file/deferred.h) is not in the store yet, so its directory looks empty.
 * rmdir(2) holds that directory's lock and can wait for its creations. A transaction holds no lock,
 * and resolves its paths only when it is applied. So one that deletes, renames or changes any
 * directory waits for all pending creations, and no creation is deferred until it is answered.
 *
 * Likewise a `put` follows the pending truncations of its file, which would destroy the value.
 *
 * Thread: the loop's, except the query.
 */
#ifndef RAFTFS_FUSE_SPECIAL_TXN_DIRECTORIES_H
#define RAFTFS_FUSE_SPECIAL_TXN_DIRECTORIES_H

#include "fuse/request/query.h"
#include "fuse/special/txn_text.h"

enum {
    TXN_DIRECTORY_STEPS = STEPS_REMOVING | 1 << STEP_RENAME | 1 << STEP_CHMOD | 1 << STEP_CHOWN |
                          1 << STEP_SETXATTR | 1 << STEP_REMOVEXATTR | 1 << STEP_MTIME
};

/*
 * A query's body. result->number: whether one of those steps names a directory of the store.
 * result->value, if `with_files`: the u64 numbers of the files that a `put` or `rename` names.
 */
int txn_directories_find(struct store *store, const struct txn_text *text, bool with_files,
                         struct query_result *result);

/*
 * Likewise. result->value: the u32 volumes that the steps change, with 0 for outside any.
 * result->attr: the oldest file that they remove, rename or replace; its mode is 0 without one.
 */
int txn_directories_find_volumes(struct store *store, const struct txn_text *text,
                                 struct query_result *result);

#endif
