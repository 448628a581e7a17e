/* SPDX-License-Identifier: MIT */
/*
 * runs.h - writes captured records to the archive: numbers them, groups them by path, and merges
 * those that are one change to a user.
 *
 *     the writes of a rewrite, or of the stream that it became    one record, the first's user
 *     a creation, and the first append of its descriptor          one record
 *     appends or writes in place by one user, within a minute     one record
 *     a transaction's change of a file and of its attributes      one record
 *
 * Records with different labels never merge.
 *
 * A merge may reach back into the path's last run in the archive, but never across the rename of a
 * directory above the path: the file may have changed under its other name in between.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_RUNS_H
#define RAFTFS_NODE_HISTORY_RUNS_H

#include "node/history/archive.h"

/*
 * `records` are all of the entries from `first` to `last`. Those that the archive covers already
 * are skipped, and what lies between it and `first` becomes a gap. So does the rest of
 * many records once the archive is overdue. Commits, and evicts.
 */
void runs_write(struct archive *a, const struct array *records, uint64_t first, uint64_t last);

#endif
