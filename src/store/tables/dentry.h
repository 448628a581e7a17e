/* SPDX-License-Identifier: MIT */
/*
 * dentry.h - the table `dentry`: (parent, name) -> inode.
 *
 * Lookups read the table. Listings read its index `dentry_order`, which orders a directory by
 * cookie (tree.h). Rules change names through tree.h, which keeps the other tables in step.
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_DENTRY_H
#define RAFTFS_STORE_TABLES_DENTRY_H

#include "store/tables/tree.h"

/* The nonexistent directory that has the files without a name (apply/tmpfile.h). */
#define DENTRY_NOWHERE 0

bool dentry_table_find(struct sql *sql, uint64_t parent, struct name name, struct dentry *dentry);
bool dentry_table_is_empty(struct sql *sql, uint64_t dir);

/*
 * The inode that a name stands for, with its head. -ENOENT says nothing about the parent.
 * -EUCLEAN: the name exists, but its inode does not.
 */
int dentry_table_lookup(struct sql *sql, uint64_t parent, const char *name, size_t bytes,
                        struct inode *inode);

/* The inode of the directory's first name that is not before `from`; 0: there is none. */
uint64_t dentry_table_first_from(struct sql *sql, uint64_t parent, struct name from);

/* Both move the fingerprint. */
void dentry_table_add(struct txn *t, uint64_t parent, struct name name,
                      const struct dentry *dentry);
void dentry_table_remove(struct txn *t, uint64_t parent, struct name name,
                         const struct dentry *dentry);

/* ---- Statements, with the columns that they give. Each ends with sql_done(). ---- */

/* name, cookie, ino, INODE_COLUMNS: a directory's entries after this cookie, in that order. */
sqlite3_stmt *dentry_table_list(struct sql *sql, uint64_t dir, uint64_t cookie);

/* name, ino, cookie: all of a directory's entries. */
sqlite3_stmt *dentry_table_list_names(struct sql *sql, uint64_t dir);

/* name, ino: the first one whose name is not before these bytes. */
sqlite3_stmt *dentry_table_list_next(struct sql *sql, uint64_t dir, const void *from, size_t bytes);

/* parent, name, ino: up to `count` entries of the whole tree after this one, in that order. */
sqlite3_stmt *dentry_table_list_after(struct sql *sql, const struct store_name *after,
                                      uint32_t count);

/* parent, name, ino: what may be shared memory (locks/shm_names.h). Reads the whole table. */
sqlite3_stmt *dentry_table_list_shm(struct sql *sql);

/* parent, name: an inode's names, in order. Reads the whole table; inode_names.h need not. */
sqlite3_stmt *dentry_table_list_of_inode(struct sql *sql, uint64_t ino);

#endif
