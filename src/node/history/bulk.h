/* SPDX-License-Identifier: MIT */
/*
 * bulk.h - keeps one bulk deletion from evicting the history of all other paths.
 *
 * A *burst* is a series of deletions without a pause of ten seconds. One that takes more
 * than half of the archive loses content until it does not. Its records stay, so `undo` names the
 * files that it cannot restore.
 *
 * An unrelated file may have been deleted within the burst. So each directory divides its share
 * fairly among its entries (max-min fairness): only the largest subtrees and files lose anything.
 *
 * Thread: the one that has the archive, within a transaction.
 */
#ifndef RAFTFS_NODE_HISTORY_BULK_H
#define RAFTFS_NODE_HISTORY_BULK_H

#include "node/history/archive.h"

enum { BULK_LEAST_BYTES = 64 }; /* evicting less would leave most of the item, so it stays */

/* `all` is the size of all items. Returns about how many bytes it has freed. */
uint64_t bulk_trim(struct archive *a, uint64_t all, uint64_t wanted);

#endif
