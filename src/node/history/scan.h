/* SPDX-License-Identifier: MIT */
/*
 * scan.h - visits the runs of a path or of a subtree, newest first.
 *
 * No index has a subtree's runs in that order. Walking the whole table is cheap if the subtree has
 * changed recently, and sorting its part of the index by path is cheap if that part is small. So a
 * scan walks the table, and for each row of another path counts a few more of the subtree's index
 * entries. Once it has counted all, it sorts them. It costs a small multiple of the cheaper way.
 *
 * Thread: the one that has the archive. One scan runs at a time.
 */
#ifndef RAFTFS_NODE_HISTORY_SCAN_H
#define RAFTFS_NODE_HISTORY_SCAN_H

#include "node/history/archive.h"

enum scan_scope {
    SCAN_TREE,          /* the path and all below it */
    SCAN_PATH,          /* the path alone */
    SCAN_PATH_SUBTREES, /* only its runs with ITEM_SUBTREE */
};

struct scan {
    /* Set by the caller. A bound of 0 is none. */
    struct archive *archive;
    const char *path;
    enum scan_scope scope;
    uint64_t from_id;
    uint64_t below_id;
    uint64_t from_index; /* runs that end before it are left out */

    /* The current run. Last indexes never rise as ids fall. */
    uint64_t id;
    uint64_t last_index;

    sqlite3_stmt *rows;
    sqlite3_stmt *uncounted; /* the subtree's index entries, while `rows` are the whole table's */
};

/* False at the end. */
bool scan_next(struct scan *scan);
void scan_end(struct scan *scan);

#endif
