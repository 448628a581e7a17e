/* SPDX-License-Identifier: MIT */
/*
 * inode_names.h - the index from an inode to its names, on disk.
 *
 * The tree maps names to inodes. An expiring file is known by its inode, and must lose all its
 * names. So a store with expiring files has the reverse index, the table `names`.
 *
 * It is built incrementally, between batches (store_reclaim()). A row for the nonexistent inode 0
 * records the last name that was indexed, in the order of `dentry`. Once that row exists, every
 * change of a name also updates the table, so it is complete at the end. Until then, names are
 * found by scanning `dentry`.
 *
 * Each node builds its own. The table is not replicated state, and no command's result depends on
 * it. A snapshot records only that it is wanted. Watchers use the in-memory index (paths.h).
 *
 * Threads: the one with the writer's transaction; a query may ask for the state.
 */
#ifndef RAFTFS_STORE_INODE_NAMES_H
#define RAFTFS_STORE_INODE_NAMES_H

#include "store/tables/tree.h"

/* Below it, a downgrade can lead to a release that changes names without updating the table. */
enum { LEVEL_INODE_NAMES = 1 };

enum inode_names inode_names_state(struct sql *sql);

/* Requests that the index be built. */
void inode_names_want(struct txn *t);

/* Indexes some more names, if any are left. */
void inode_names_add_some(struct sql *sql);

/* Call when the inode gains or loses this name. */
void inode_names_note(struct txn *t, uint64_t parent, struct name name, uint64_t ino, bool added);

/* A statement that gives the inode's names in order, each as its directory and the name. */
sqlite3_stmt *inode_names_list(struct txn *t, uint64_t ino);

/* The same without requesting the index. `indexed`: it is complete; otherwise `dentry` is scanned.
 */
sqlite3_stmt *inode_names_query(struct sql *sql, uint64_t ino, bool indexed);

#endif
