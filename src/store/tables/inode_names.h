/* SPDX-License-Identifier: MIT */
/*
 * inode_names.h - from an inode to its names.
 *
 * The tree leads from names to inodes. A file that expires is known by its inode, and goes with all
 * its names. So where files expire there is a table with the way back, `names`.
 *
 * It is filled in pieces, between batches (store_reclaim()). A row for inode 0, which does not
 * exist, has the name that this has reached, in the order of `dentry`. Once that row is there, each
 * change of a name is noted in the table, too: so at the end it has them all. Until then names are
 * found by reading all of `dentry`.
 *
 * Each node does this for itself. The table is no part of the replicated state, and no command
 * comes out differently without it. A snapshot only says that it is wanted. Watchers use the index
 * in memory instead (paths.h).
 *
 * Threads: the one that has the writer's transaction; a query may ask for the state.
 */
#ifndef RAFTFS_STORE_INODE_NAMES_H
#define RAFTFS_STORE_INODE_NAMES_H

#include "store/tables/tree.h"

enum inode_names inode_names_state(struct sql *sql);

/* There are to be all names in the table, soon. */
void inode_names_want(struct txn *t);

/* Adds a piece where there are some. */
void inode_names_add_some(struct sql *sql);

/* The inode has this name from now on, or has lost it. */
void inode_names_note(struct txn *t, uint64_t parent, struct name name, uint64_t ino, bool added);

/* A statement that gives the inode's names in order, each as its directory and the name. */
sqlite3_stmt *inode_names_list(struct txn *t, uint64_t ino);

#endif
