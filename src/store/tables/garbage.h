/* SPDX-License-Identifier: MIT */
/*
 * garbage.h - content that has been cut off, and is freed later.
 *
 * To delete a chunk's row is to visit each of the pages that it fills. For a file of 1 GiB that
 * takes seconds, on every node at once, and nothing else would be applied meanwhile. So what is cut
 * off, or removed with its file, becomes garbage: it is only noted, in one row of its table,
 *
 *     garbage(ino, first, last)      the rows of `body` with this ino and n in first .. last
 *
 * and is freed in pieces when there is time, each in a transaction of its own (store_reclaim). What
 * is in such a range counts for nothing: no query sees it (in the view `content` it is not `live`),
 * and the fingerprint is without it since it was cut off. So each replica may free at its own pace,
 * garbage may be copied or left out of copies, and all that is replicated depends on the rest
 * alone.
 *
 * The ranges of an inode do not overlap. They do not end with its life, and may lie within its
 * size: there the file is a hole, and nothing had to be freed for it to grow. Whoever writes a
 * chunk in one takes that chunk out of it. The content of a file that is removed while this node
 * has it open is garbage too, but is not freed before it is closed (orphans.h).
 *
 * Thread: the one that has the writer's transaction.
 */
#ifndef RAFTFS_STORE_GARBAGE_H
#define RAFTFS_STORE_GARBAGE_H

#include "store/tables/tree.h"

struct orphans;

/* All rows of the inode from the first to the last of these. */
void garbage_add(struct txn *t, uint64_t ino, uint64_t first, uint64_t last);

/* A statement that gives the inode's ranges in order, each as its first and last row. */
sqlite3_stmt *garbage_list(struct sql *sql, uint64_t ino);

/*
 * Tells which rows of an inode are garbage, in the order of their numbers: as one look at each
 * range instead of one for each row.
 */
struct garbage_walk {
    struct sql *sql;
    sqlite3_stmt *ranges;
    bool any; /* there is a range that was not passed yet: */
    uint64_t first;
    uint64_t last;
};
void garbage_walk_begin(struct garbage_walk *w, struct sql *sql, uint64_t ino);
bool garbage_walk_has(struct garbage_walk *w, uint64_t n); /* n grows from call to call */
void garbage_walk_end(struct garbage_walk *w);

/* Row n is written anew. */
void garbage_take_out(struct sql *sql, uint64_t ino, uint64_t n);

enum garbage_left {
    GARBAGE_NONE,
    GARBAGE_NEEDED, /* there is some, all of it content of removed files that are still open here */
    GARBAGE_MORE,   /* a piece was freed, and there may be more */
};

/* Inodes whose garbage has a bad page. SQLite cannot delete a row without reading its pages. */
enum { GARBAGE_MOST_CORRUPT = 64 };
struct garbage_corrupt {
    uint64_t inos[GARBAGE_MOST_CORRUPT];
    unsigned count;
};

/*
 * Frees a piece, which may be parts of several files. It skips the inodes in `corrupt`; on a bad
 * page the transaction fails, and that inode is added if there is room.
 */
enum garbage_left garbage_free_some(struct sql *sql, struct orphans *orphans,
                                    struct garbage_corrupt *corrupt);

/* Adds the table to a store of format 2, and replaces its view. 0 or a negative errno. */
int garbage_upgrade(struct sql *sql);

#endif
