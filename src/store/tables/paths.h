/* SPDX-License-Identifier: MIT */
/*
 * paths.h - from an inode to its paths.
 *
 * The tree leads from names to inodes. A write names an inode alone, so what tells of changes
 * (apply/events.h) needs the way back: a table from each inode to its names. It takes memory for
 * each name, and a little of each change. So it is made when events are asked for, and kept
 * until they end (store_end_events()), or a snapshot takes the tree's place.
 *
 * It is a temporary table of the writer's connection: SQLite keeps it in memory, no other replica
 * and no snapshot has it, and a transaction that fails takes its changes of it back. It is filled
 * in pieces, between which entries are applied; those keep it up from the first piece on, so a name
 * is in it once it was either reached or made.
 *
 * The table `names` (inode_names.h) has the same on disk, for the few inodes that expire. Events
 * look up a path for each write, most of them on the loop, where a transaction fails if it needs a
 * page that is not in memory.
 *
 * Guarded by the store's writer_lock.
 */
#ifndef RAFTFS_STORE_PATHS_H
#define RAFTFS_STORE_PATHS_H

#include <limits.h>

#include "store/tables/tree.h"

/* A name in a directory. One that is zeroed comes before all others. */
struct path_entry {
    uint64_t dir;
    uint8_t bytes;
    char text[COMMAND_NAME_BYTES];
};

struct paths {
    bool kept;                /* the table is there */
    struct path_entry filled; /* it has all names up to this one, in the order of `dentry` */
};

/* Outside a transaction. Paths are found anew once somebody asks for events. */
void paths_forget(struct store *store);
void paths_forget_unwanted(struct store *store); /* if nobody wants events */

/* The inode has this name from now on, or has lost it. */
void paths_note(struct txn *t, uint64_t dir, struct name name, uint64_t ino, bool added);

/* The inode's next name behind this one. False: it has no more. */
bool paths_next_name(struct sql *sql, uint64_t ino, struct path_entry *entry);

/* A path, and the directories above what it leads to. */
struct path {
    uint32_t dir_count;
    uint64_t dirs[PATH_MAX / 2]; /* from the one that has the name up to the root */
    uint32_t start;              /* of the path in `text`, which ends with a NUL */
    char text[PATH_MAX];
};

/*
 * The path of a name in `dir`. False: `dir` was removed, or the path is longer than any program
 * could use.
 */
bool paths_of_name(struct sql *sql, uint64_t dir, struct name name, struct path *path);

#endif
