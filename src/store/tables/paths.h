/* SPDX-License-Identifier: MIT */
/*
 * paths.h - the index from an inode to its names, in memory.
 *
 * The tree maps names to inodes, and a write names only an inode. Watchers need the reverse, for
 * .raft/events (apply/events.h) and for inotify. The index costs memory for each name of the tree,
 * so it is built on demand, and dropped when neither wants it or a snapshot is installed.
 *
 * It is a temporary table of the writer's connection: no other replica and no snapshot has it, and
 * it rolls back with a failed transaction. It is filled in pieces, between which entries are
 * applied. Those maintain it from the first piece on, so it has every name that was reached or
 * made.
 *
 * The table `names` (inode_names.h) has the same rows on disk, where files expire. It cannot serve
 * watchers: they need a lookup for each write, mostly on the loop, which must not read the disk,
 * and they must work while the disk is full.
 *
 * Guarded by the store's writer_lock.
 */
#ifndef RAFTFS_STORE_PATHS_H
#define RAFTFS_STORE_PATHS_H

#include <limits.h>

#include "store/tables/tree.h"

struct paths {
    enum paths_state state;
    struct store_name filled; /* it has all names up to this one, in the order of `dentry` */
};

/* Makes the table, or empties it. Outside a transaction; 0 or a negative errno. */
int paths_create(struct sql *sql);

/* Adds a piece of the names after `filled`, and advances that. True: all names are there. */
bool paths_fill_some(struct sql *sql, struct store_name *filled);

/* Call when the inode gains or loses this name. */
void paths_note(struct txn *t, uint64_t dir, struct name name, uint64_t ino, bool added);

/* Replaces `name`, zeroed at first, with the inode's next one. False: it has no more. */
bool paths_next_name(struct sql *sql, uint64_t ino, struct store_name *name);

/* A path, and the directories above what it leads to. */
struct path {
    uint32_t lookups; /* that it took, also if it was not found */
    uint32_t dir_count;
    uint64_t dirs[PATH_MAX / 2]; /* from the one that has the name up to the root */
    uint32_t start;              /* of the path in `text`, which ends with a NUL */
    char text[PATH_MAX];
};

/*
 * False: the name's directory was removed, or the path is longer than any program could use.
 * `previous` is the entry's last event, or NULL. What the two paths share is copied from it, so
 * that the lookups for a whole subtree do not grow with its depth.
 */
bool paths_of_name(struct sql *sql, const struct store_name *name,
                   const struct store_event *previous, struct path *path);
bool paths_of_dir(struct sql *sql, uint64_t dir, struct path *path);

#endif
