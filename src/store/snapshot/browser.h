/* SPDX-License-Identifier: MIT */
/*
 * browser.h - read-only access to the trees of the snapshots in DIR/snapshots.
 *
 * Each tree has a number, from which the mount derives inode numbers. A number is reused only after
 * the kernel has forgotten all its inodes. The first query opens a snapshot as a read-only store.
 * It is closed once BROWSER_IDLE others have been used since, but not while a file in it is open.
 * So an open file stays readable even if its snapshot is removed; the rest of that tree does not.
 * An open snapshot has a second hard link, by which a restart in place can then open it again.
 *
 * An open directory keeps the whole tree, for a program that walks it. If its file is removed, the
 * snapshot is *displaced*: it stays open, listed and readable until browser_trim() lets it go. It
 * is no longer in DIR/snapshots, so it is never sent and takes no retained snapshot's place.
 *
 * Threads: any. Functions that wait for the disk say so; the others hold a lock for microseconds.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_BROWSER_H
#define RAFTFS_STORE_SNAPSHOT_BROWSER_H

#include "store/snapshot/snapshot.h"

struct handover;
struct browser;

enum {
    BROWSER_TREES = 256,
    BROWSER_IDLE = 4, /* that many stay open */
    BROWSER_DISPLACED = 2,
};

/* The links go into `links_dir`, which an ordinary start empties. */
struct browser *browser_open(const char *dir, const char *links_dir);
void browser_close(struct browser *browser); /* after the last query */

/* The numbers that the kernel knows. Restoring precedes browser_set(), and waits for the disk. */
void browser_save(struct browser *browser, struct handover *h);
void browser_restore(struct browser *browser, const struct handover *h);

/* What a number stands for, and how often the kernel was given inodes with it. */
struct browser_number {
    int64_t lookups;
    uint64_t id;
    int64_t made_ns;
};
struct browser_number browser_describe(struct browser *browser, unsigned tree);

/*
 * The kernel has this number from a daemon that died. Gives it to the same snapshot again, or to
 * none. After browser_set(), and before any number is used.
 */
void browser_claim(struct browser *browser, unsigned tree, struct browser_number number);
bool browser_has(struct browser *browser, unsigned tree);

/* Sets the list of snapshots, newest first. Waits for the disk. Returns how many are displaced. */
unsigned browser_set(struct browser *browser, const struct snapshot *all, int count);

/*
 * Lets go of the displaced snapshots that have no open directory, and of those beyond the
 * BROWSER_DISPLACED that were used last; or of all. Waits for the disk. Returns how many remain.
 */
unsigned browser_trim(struct browser *browser, bool is_disk_low);

/*
 * Returns, once, the name of a removed tree that the kernel still caches; false: there is none. Its
 * number stays in use until that name has been invalidated.
 */
bool browser_next_removed(struct browser *browser, char name[SNAPSHOT_TIME_BYTES]);

/* The name (snapshot_time()) and number of the k-th tree; false: there are no more. */
bool browser_entry(struct browser *browser, unsigned k, char name[SNAPSHOT_TIME_BYTES],
                   unsigned *tree);

/* The tree's number, or -ENOENT. */
int browser_find(struct browser *browser, const char *name);

/* Adjusts the kernel's lookup count for the tree: up after a reply, down after FORGET. */
void browser_add_lookups(struct browser *browser, unsigned tree, int64_t times);

/* Call when a file in the tree is opened, and when it is closed; the latter waits for the disk. */
void browser_hold(struct browser *browser, unsigned tree);
void browser_release(struct browser *browser, unsigned tree);

/* The size of the snapshots in DIR/snapshots with an open file; with `name`, of that one only. */
uint64_t browser_held_bytes(struct browser *browser, const char *name);

/* Like browser_hold(), for a directory, before its first query. Neither waits. */
void browser_hold_directory(struct browser *browser, unsigned tree);
void browser_release_directory(struct browser *browser, unsigned tree);

/*
 * The tree as a store for queries, until browser_end(). 0 or a negative errno: -ESTALE if the
 * snapshot is gone, unless it is about a file that is open (`held`). Both wait for the disk.
 */
int browser_begin(struct browser *browser, unsigned tree, bool held, struct store **store);
void browser_end(struct browser *browser, unsigned tree);

#endif
