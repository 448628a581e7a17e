/* SPDX-License-Identifier: MIT */
/*
 * list.h - the one list of the store's tables, and the numbers that tell their rows apart.
 *
 * Each table is described by NAME_table (table.h), in the file that the list names. CONTRIBUTING.md
 * has the steps for adding one.
 */
#ifndef RAFTFS_STORE_TABLES_LIST_H
#define RAFTFS_STORE_TABLES_LIST_H

/* In the order of creation. A new table goes at the end. */
#define TABLE_LIST(X)                                                                   \
    X(meta)           /* meta.c: the format and the owner */                            \
    X(progress)       /* progress.c: the state, the feature level, sessions, results */ \
    X(config)         /* config.c: the configuration that was applied last */           \
    X(inode)          /* inode.c: attributes, and small content */                      \
    X(dentry)         /* dentry.c: names in directories */                              \
    X(body)           /* body.c: all other content */                                   \
    X(xattr)          /* xattrs.c: extended attributes */                               \
    X(lock)           /* lock.c: who holds which bytes of which file */                 \
    X(lease)          /* lease.c: under which number a session holds its locks */       \
    X(expiry)         /* expiry.c: files that expire */                                 \
    X(names)          /* inode_names.c: from an inode to its names, on disk */          \
    X(lock_wait)      /* lock_wait.c: the queues of waiters for locks */                \
    X(rewrite)        /* rewrite.c: claims on files that are being rewritten */         \
    X(tick)           /* tick.c: how much time had passed at which index */             \
    X(volume)         /* volumes.c: totals and quotas */                                \
    X(credential)     /* credentials.c: the clients' keys */                            \
    X(downtime)       /* downtimes.c: times in which the log has no command */          \
    X(progress_views) /* progress.c: its rows in their logical form */                  \
    X(garbage)        /* garbage.c: rows of `body` that are still to be freed */        \
    X(path)           /* paths.c: from an inode to its names, in memory */              \
    X(withheld)       /* withheld.c: what a replica does not show yet */                \
    X(delegation)     /* delegations.c: which node buffers the changes of a volume */

#define TABLE_DECLARATION(name) extern const struct table name##_table;
TABLE_LIST(TABLE_DECLARATION)

/* Ends with NULL. */
extern const struct table *const table_list[];

/* Part of each row's hash, so that rows of two tables differ. Stored: add only at the end. */
enum tree_row {
    TREE_ROW_INODE = 1,
    TREE_ROW_DENTRY,
    TREE_ROW_CHUNK,
    TREE_ROW_SESSION,
    TREE_ROW_RESULT,
    TREE_ROW_XATTR,
    TREE_ROW_LOCK,
    TREE_ROW_LEASE,
    TREE_ROW_EXPIRY,
    TREE_ROW_REWRITE,
    TREE_ROW_LOCK_WAIT,
    TREE_ROW_TICK,
    TREE_ROW_VOLUME,
    TREE_ROW_CREDENTIAL,
    TREE_ROW_DOWNTIME,
    TREE_ROW_DELEGATION,
};

/* The order in which a scrub visits the rows of the large tables. Dentries have two B-trees. */
enum row_order {
    ORDER_INODE,
    ORDER_DENTRY_NAME,
    ORDER_DENTRY_COOKIE,
    ORDER_XATTR,
    ORDER_EXPIRY,
    ORDER_BODY,
    ORDER_END,
};

#endif
