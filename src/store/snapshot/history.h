/* SPDX-License-Identifier: MIT */
/*
 * history.h - read-only access to the trees of the snapshots in DIR/snapshots.
 *
 * Each tree has a number, from which the mount derives inode numbers. A number is reused only after
 * the kernel has forgotten all its inodes. The first query opens a snapshot as a read-only store.
 * It is closed once HISTORY_IDLE others have been used since, but not while a file in it is open.
 * So an open file stays readable even if its snapshot is removed; the rest of that tree does not.
 * An open snapshot has a second hard link, by which a restart in place can then open it again.
 *
 * An open directory keeps the whole tree, for a program that walks it. If its file is removed, the
 * snapshot is *displaced*: it stays open, listed and readable until history_trim() lets it go. It
 * is no longer in DIR/snapshots, so it is never sent and takes no retained snapshot's place.
 *
 * Threads: any. Functions that wait for the disk say so; the others hold a lock for microseconds.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_HISTORY_H
#define RAFTFS_STORE_SNAPSHOT_HISTORY_H

#include "store/snapshot/snapshot.h"

struct handover;
struct history;

enum {
    HISTORY_TREES = 256,
    HISTORY_IDLE = 4, /* that many stay open */
    HISTORY_DISPLACED = 2,
};

/* The links go into `links_dir`, which an ordinary start empties. */
struct history *history_open(const char *dir, const char *links_dir);
void history_close(struct history *history); /* after the last query */

/* The numbers that the kernel knows. Restoring precedes history_set(), and waits for the disk. */
void history_save(struct history *history, struct handover *h);
void history_restore(struct history *history, const struct handover *h);

/* What a number stands for, and how often the kernel was given inodes with it. */
struct history_number {
    int64_t lookups;
    uint64_t id;
    int64_t made_ns;
};
struct history_number history_describe(struct history *history, unsigned tree);

/*
 * The kernel has this number from a daemon that died. Gives it to the same snapshot again, or to
 * none. After history_set(), and before any number is used.
 */
void history_claim(struct history *history, unsigned tree, struct history_number number);
bool history_has(struct history *history, unsigned tree);

/* Sets the list of snapshots, newest first. Waits for the disk. Returns how many are displaced. */
unsigned history_set(struct history *history, const struct snapshot *all, int count);

/*
 * Lets go of the displaced snapshots that have no open directory, and of those beyond the
 * HISTORY_DISPLACED that were used last; or of all. Waits for the disk. Returns how many remain.
 */
unsigned history_trim(struct history *history, bool is_disk_low);

/*
 * Returns, once, the name of a removed tree that the kernel still caches; false: there is none. Its
 * number stays in use until that name has been invalidated.
 */
bool history_next_removed(struct history *history, char name[SNAPSHOT_TIME_BYTES]);

/* The name (snapshot_time()) and number of the k-th tree; false: there are no more. */
bool history_entry(struct history *history, unsigned k, char name[SNAPSHOT_TIME_BYTES],
                   unsigned *tree);

/* The tree's number, or -ENOENT. */
int history_find(struct history *history, const char *name);

/* Adjusts the kernel's lookup count for the tree: up after a reply, down after FORGET. */
void history_add_lookups(struct history *history, unsigned tree, int64_t times);

/* Call when a file in the tree is opened, and when it is closed; the latter waits for the disk. */
void history_hold(struct history *history, unsigned tree);
void history_release(struct history *history, unsigned tree);

/* The size of the snapshots in DIR/snapshots with an open file; with `name`, of that one only. */
uint64_t history_held_bytes(struct history *history, const char *name);

/* Like history_hold(), for a directory, before its first query. Neither waits. */
void history_hold_directory(struct history *history, unsigned tree);
void history_release_directory(struct history *history, unsigned tree);

/*
 * The tree as a store for queries, until history_end(). 0 or a negative errno: -ESTALE if the
 * snapshot is gone, unless it is about a file that is open (`held`). Both wait for the disk.
 */
int history_begin(struct history *history, unsigned tree, bool held, struct store **store);
void history_end(struct history *history, unsigned tree);

#endif
