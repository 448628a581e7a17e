/* SPDX-License-Identifier: MIT */
/*
 * operations.h - all that can be replicated, an operation a row.
 *
 * What is particular to an operation stands in its row (operations.c), its rule (apply.h) and the
 * request that sends it (fuse/), and nowhere else: how its commands are encoded, who may apply them
 * when, and what is done for them by the way follows from the row. The names that an operation
 * touches are its fields NAME and NEW_NAME.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_STORE_APPLY_OPERATIONS_H
#define RAFTFS_STORE_APPLY_OPERATIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "store/apply/command.h"

struct store_result;
struct txn;

/* The fields of struct command that have these names, in lower case. */
enum operation_field {
    FIELD_INCARNATION = 1,
    FIELD_BOOT,
    FIELD_PARENT,
    FIELD_NAME,
    FIELD_NEW_PARENT,
    FIELD_NEW_NAME,
    FIELD_INO,
    FIELD_MODE,
    FIELD_RDEV,
    FIELD_SET,
    FIELD_UID,
    FIELD_GID,
    FIELD_SIZE,
    FIELD_ATIME_NS,
    FIELD_MTIME_NS,
    FIELD_IF_VERSION,
    FIELD_OWNER,
    FIELD_PID,
    FIELD_ENDED,
    FIELD_TICKET,
    FIELD_ATTRIBUTE,
    FIELD_OFFSET,
    FIELD_DATA,
    FIELD_TARGET, /* `data`, which is a path */
    FIELD_STEPS,  /* `data`, which is a transaction's */
    OPERATION_FIELDS
};

/* How much it is to apply: little work reads next to nothing from the disk, and holds nobody up. */
enum operation_work {
    WORK_MUCH,
    WORK_LITTLE,
    WORK_BY_INODE,  /* little if the inode `ino` is a small file */
    WORK_BY_NAME,   /* little unless the name stands for a large file */
    WORK_BY_VICTIM, /* little if what it removes or replaces is known to be small */
    WORK_BY_STEPS,  /* as transaction_is_little() says */
};

enum { LITTLE_FILE_BYTES = 16 * 1024 }; /* the largest file that counts as small */

struct operation {
    uint8_t fields[OPERATION_FIELDS]; /* its own, in the order in which they are encoded; then 0 */
    int (*apply)(struct txn *t, const struct command *c, struct store_result *r);
    enum operation_work work;
    uint8_t level;      /* the feature level from which on it is known */
    int refused_before; /* with this errno */
    bool makes_inode;   /* `ino` is its number, out of the caller's session */
    bool frees_space;   /* so it is taken while disks are full */
};

/* NULL: this program does not know it. */
const struct operation *operation_find(unsigned op);

#endif
