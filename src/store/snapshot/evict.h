/* SPDX-License-Identifier: MIT */
/*
 * evict.h - room for a snapshot, taken from the state that it is to replace.
 *
 * A member whose disk a large file has filled needs a snapshot from behind that file's removal, and
 * has no room for it while it holds the file. So it sheds content, of its largest files first. The
 * cluster loses nothing: a majority without this member has committed the snapshot's entry.
 *
 * Which files were removed is not known here, so those that are still in the tree may be shed, too.
 * Names, attributes, small values and open files are left alone. A row of `body` that is shed has a
 * number in place of its data, and reading it fails with -EUCLEAN (body_data()). The store's format
 * says so until a snapshot is installed, also after a crash.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_EVICT_H
#define RAFTFS_STORE_SNAPSHOT_EVICT_H

#include "store/store.h"

/*
 * Sheds content if `free_bytes` are too few for a snapshot of this size; the disk gets the room
 * soon after. Any thread that may wait. 0; -EFBIG: that would not be enough, and nothing is shed;
 * or another negative errno.
 */
int store_evict(struct store *store, uint64_t snapshot_bytes, uint64_t free_bytes);

/* From then until store_install(); there is no room for changes or snapshots. Any thread. */
bool store_has_evicted(const struct store *store);

#endif
