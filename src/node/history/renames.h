/* SPDX-License-Identifier: MIT */
/*
 * renames.h - whether a directory above a path was renamed, at a cost linear in the path's length.
 *
 * A query for each directory above each path would be cubic in the depth of a tree. So the runs
 * with ITEM_SUBTREE are read once, as far back as they are asked for, and found by a hash of their
 * path that grows by one name at a time. A collision only reports a rename too many, which is safe:
 * records are then kept that could have been merged or evicted.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_RENAMES_H
#define RAFTFS_NODE_HISTORY_RENAMES_H

#include "base/map.h"
#include "node/history/archive.h"

struct renames {
    struct archive *archive;
    struct map dirs;
    uint64_t loaded_after; /* it has all runs with a greater id */
};

void renames_init(struct renames *renames, struct archive *a);
void renames_free(struct renames *renames);

/* Tells renames_since() of a record with RECORD_SUBTREE that is not in the archive yet. */
void renames_note(struct renames *renames, const struct record *r);

/* Whether a directory above the record's path was renamed after it. */
bool renames_since(struct renames *renames, const struct record *r);

/* The same, but only up to that time. */
bool renames_until(struct renames *renames, const struct record *r, int64_t time_ns);

/*
 * Fills `sorted` with a struct record for each RECORD_SUBTREE after `index`, oldest first, and
 * returns their number. They point into `copies`.
 */
size_t renames_read(struct archive *a, uint64_t index, struct array *copies, struct array *sorted);

#endif
