/* SPDX-License-Identifier: MIT */
/*
 * xattrs.h - extended attributes, one row each.
 *
 * store_attr.has_xattrs tells whether an inode has any, which saves the lookup for all others. The
 * caller maintains that flag, and adds or updates the inode.
 *
 * Threads: reads any, within a transaction; changes the one that applies.
 */
#ifndef RAFTFS_STORE_XATTRS_H
#define RAFTFS_STORE_XATTRS_H

#include <sys/types.h>

#include "store/tables/tree.h"

/* Linux's limits, except for the last, which is the total per inode. */
enum {
    XATTRS_VALUE_BYTES = 65536,
    XATTRS_NAMES_BYTES = 65536, /* in a list of all */
    XATTRS_BYTES = 1024 * 1024,
};

/* The namespace of the store's own attributes. Users can neither see nor change them. */
#define XATTRS_HIDDEN "raftfs."

struct name xattrs_name(const char *text);
bool xattrs_is_named(struct name name, const char *text);
bool xattrs_is_hidden(struct name name);

/* What an inode's attributes, without hidden ones, count against the limits. */
struct xattrs_total {
    uint64_t ino;
    size_t name_bytes;
    size_t bytes;
};

/*
 * The totals of recently used inodes, so that setting an attribute need not read all the others.
 * Changes keep them current. They are all zeroed when a transaction fails, a savepoint is rolled
 * back, or the rows are replaced. It is fully associative, since clients choose inode numbers.
 */
enum { XATTRS_TOTALS = 256 };
struct xattrs_totals {
    struct xattrs_total recent[XATTRS_TOTALS]; /* ino 0: free */
    unsigned victim;
};

struct xattrs_total xattrs_total(struct txn *t, const struct inode *inode);
void xattrs_total_add(struct xattrs_total *total, struct name name, size_t value_bytes, int sign);

/* What an inode's attributes count against its volume's quota: names and values, but no hidden. */
uint64_t xattrs_bytes(struct txn *t, const struct inode *inode);

/* 0 or -EDQUOT: whether the inode's volume has quota left for a value of this size. */
int xattrs_admit(struct txn *t, const struct inode *inode, struct name name, size_t bytes);

/* The value's size, or -ENODATA. What does not fit into `capacity` bytes is left out. */
ssize_t xattrs_get(struct sql *sql, uint64_t ino, struct name name, void *value, size_t capacity);

/* Calls `each` for each, in order of their names. */
void xattrs_list(struct sql *sql, uint64_t ino,
                 void (*each)(void *ctx, struct name name, size_t value_bytes), void *ctx);

/* Statements that give each name with its value's size, in order; and each with its value. */
sqlite3_stmt *xattrs_list_sizes(struct sql *sql, uint64_t ino);
sqlite3_stmt *xattrs_list_values(struct sql *sql, uint64_t ino);

void xattrs_put(struct txn *t, struct inode *inode, struct name name, const void *value,
                size_t bytes);
bool xattrs_remove(struct txn *t, struct inode *inode, struct name name); /* false: is not there */
void xattrs_remove_all(struct txn *t, const struct inode *inode);

#endif
