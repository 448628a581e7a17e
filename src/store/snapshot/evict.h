/* SPDX-License-Identifier: MIT */
/*
 * evict.h - frees space for a snapshot by evicting content from the store that it will replace.
 *
 * A member whose disk was filled by a large file needs a snapshot from after that file's removal,
 * but has no space for it while it holds the file. So it evicts content, largest files first. The
 * cluster loses nothing: a majority without this member has committed the snapshot's entry.
 *
 * This node does not know which files were removed, so it may also evict files that still exist.
 * Names, attributes, small values and open files are kept. An evicted row of `body` has a number in
 * place of its data, and reading it fails with -EUCLEAN (body_data()). The store's format number
 * records the eviction, also across a crash, until a snapshot is installed.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_EVICT_H
#define RAFTFS_STORE_SNAPSHOT_EVICT_H

#include "store/store.h"

/*
 * Evicts content if `free_bytes` is too little for a snapshot of this size; the space is freed soon
 * after. Any thread that may wait. 0; -EFBIG: eviction would not be enough, and nothing was
 * evicted; or another negative errno.
 */
int store_evict(struct store *store, uint64_t snapshot_bytes, uint64_t free_bytes);

/*
 * True from an eviction until store_install(); meanwhile there is no space for changes or
 * snapshots. Any thread.
 */
bool store_has_evicted(const struct store *store);

#endif
