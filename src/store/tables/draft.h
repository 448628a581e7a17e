/* SPDX-License-Identifier: MIT */
/*
 * draft.h - a stand-in for the tables, on which a rule runs to be predicted (predict/predict.h).
 *
 * With txn.draft set, tree.h and content.h read and change the draft in place of rows. It has
 * attributes, names, and which chunks of a file are stored, but no data. The transaction has no
 * database, so a rule that reaches any other table sets the error of txn.sql and is not predicted.
 * A rule therefore mentions the draft only to skip rows that affect neither its result nor any
 * attribute.
 *
 * A draft that cannot answer sets that error too, and then answers anything.
 *
 * Thread: the one that predicts.
 */
#ifndef RAFTFS_STORE_TABLES_DRAFT_H
#define RAFTFS_STORE_TABLES_DRAFT_H

#include "store/tables/tree.h"

struct draft {
    /* The inode comes without its head, and its `dotdot` may be 0. */
    bool (*get)(struct txn *t, uint64_t ino, struct inode *inode);
    void (*put)(struct txn *t, const struct inode *inode);
    void (*remove)(struct txn *t, const struct inode *inode);

    /* The inode that a name stands for; 0: none. */
    uint64_t (*find)(struct txn *t, uint64_t dir, struct name name);
    void (*bind)(struct txn *t, uint64_t dir, struct name name, uint64_t ino);

    bool (*is_empty)(struct txn *t, uint64_t dir);
    bool (*get_parent)(struct txn *t, uint64_t dir, uint64_t *parent);

    /* Stores a chunk, and returns whether it was missing. */
    bool (*fill)(struct txn *t, const struct inode *inode, uint64_t chunk);

    /* Drops the chunks from `first` on, and returns how many were stored. */
    uint64_t (*cut)(struct txn *t, const struct inode *inode, uint64_t first);

    /* The highest claim (apply/rewrites.h) that is known on the inode. */
    uint64_t *(*claim)(struct txn *t, uint64_t ino);
};

static inline void draft_give_up(struct txn *t)
{
    t->sql->error = -EOPNOTSUPP;
}

#endif
