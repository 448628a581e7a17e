/* SPDX-License-Identifier: MIT */
/*
 * history.h - the trees that the snapshots in DIR/snapshots hold, for queries.
 *
 * Each tree has a number, of which the mount makes inode numbers. It is another's only once the
 * kernel has forgotten all that it knew by it. A snapshot is opened by the first query that needs
 * it, as a store that nobody changes, and closed again once HISTORY_IDLE others were used since;
 * not while a file in it is open. So such a file can be read to its end even if the snapshot is
 * removed meanwhile. All else in a removed one is gone.
 *
 * Threads: any. What waits for the disk says so, all else holds a lock for microseconds.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_HISTORY_H
#define RAFTFS_STORE_SNAPSHOT_HISTORY_H

#include "store/snapshot/snapshot.h"

struct history;

enum {
    HISTORY_TREES = 256,
    HISTORY_IDLE = 4, /* that many stay open */
};

struct history *history_open(const char *dir);
void history_close(struct history *history); /* nobody asks any more */

/* These snapshots are there, newest first, and no others. Waits for the disk. */
void history_set(struct history *history, const struct snapshot *all, int count);

/*
 * Gives the name of a removed tree that the kernel still knows, once; false: there is none. Its
 * number stays in use until the kernel is told to forget that name.
 */
bool history_next_removed(struct history *history, char name[SNAPSHOT_TIME_BYTES]);

/* The name (snapshot_time()) and number of the k-th tree; false: there are no more. */
bool history_entry(struct history *history, unsigned k, char name[SNAPSHOT_TIME_BYTES],
                   unsigned *tree);

/* The tree's number, or -ENOENT. */
int history_find(struct history *history, const char *name);

/* The kernel was told so many times of something in the tree, or has forgotten it. */
void history_add_lookups(struct history *history, unsigned tree, int64_t times);

/* A file in the tree is being opened; it is closed, which waits for the disk. */
void history_hold(struct history *history, unsigned tree);
void history_release(struct history *history, unsigned tree);

/*
 * The tree as a store for queries, until history_end(). 0 or a negative errno: -ESTALE if the
 * snapshot is gone, unless it is about a file that is open (`held`). Both wait for the disk.
 */
int history_begin(struct history *history, unsigned tree, bool held, struct store **store);
void history_end(struct history *history, unsigned tree);

#endif
