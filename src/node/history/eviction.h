/* SPDX-License-Identifier: MIT */
/*
 * eviction.h - what leaves the archive: to stay within its limit, or on request.
 *
 * Busy paths pay first, so that they do not evict the history of quiet ones:
 *
 *  1. transient files, such as the temporary names of saves by rename, beyond a share for all.
 *     A trace (traces.h) stands for each;
 *  2. the older items of the paths that take the most space. A RECORD_DROPPED stands for them;
 *  3. the content of a bulk deletion, beyond half of the archive (bulk.h);
 *  4. the oldest items of all. The gap at the start of the history grows over them.
 *
 * Thread: the one that has the archive, within a transaction.
 */
#ifndef RAFTFS_NODE_HISTORY_EVICTION_H
#define RAFTFS_NODE_HISTORY_EVICTION_H

#include "node/history/archive.h"

/* Does nothing while the archive is within its limit. */
void eviction_run(struct archive *a);

/*
 * Removes the records of the path and all below it. The files that they mention also lose their
 * content and extended attributes under any other name, and so do the files that editors have put
 * beside it (formats/editor_files.h). Renaming a directory leaves no record of the files in it, so
 * the records of the places that they came from and went to count as mentions too.
 *
 * With `only_values` the path's own records stay, and lose only what the others lose. Returns
 * whether there were any.
 */
bool eviction_forget(struct archive *a, const char *path, bool only_values);

#endif
