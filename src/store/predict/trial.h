/* SPDX-License-Identifier: MIT */
/*
 * trial.h - one run of a rule on a draft (tables/draft.h).
 *
 * The draft reads pending changes, and behind them the store's queries. It keeps what the rule
 * changes to itself. It gives up at an inode that something else could change (predict.h), and when
 * a query fails, as one does that would wait for the disk.
 *
 * Thread: the one that predicts.
 */
#ifndef RAFTFS_STORE_PREDICT_TRIAL_H
#define RAFTFS_STORE_PREDICT_TRIAL_H

#include "store/apply/command.h"
#include "store/predict/pending.h"

/* A rename needs the most: two names, their directories and their inodes. */
enum { TRIAL_INODES = 4, TRIAL_NAMES = 2 };

/* One that the rule has asked for. */
struct trial_inode {
    uint64_t ino;
    struct store_attr before; /* ino 0: there was none */
    struct pending_state state;
    bool is_changed;
};

/* One that it has changed. The text is the command's. */
struct trial_name {
    uint64_t dir;
    struct name name;
    uint64_t ino;
};

struct trial {
    struct store *store;
    struct sql no_database;
    struct txn txn; /* its `volume` has the totals afterwards */
    enum command_op op;
    uint32_t parents_read;
    uint32_t inode_count;
    uint32_t name_count;
    struct trial_inode inodes[TRIAL_INODES];
    struct trial_name names[TRIAL_NAMES];
};

/*
 * `trial` is zeroed but for its store, or has been used before. True: the rule has succeeded in a
 * volume with this row, and the draft has not given up.
 */
bool trial_run(struct trial *trial, const struct command *c, const struct store_volume *row,
               struct store_result *result);

#endif
