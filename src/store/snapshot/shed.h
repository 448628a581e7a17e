/* SPDX-License-Identifier: MIT */
/*
 * shed.h - room for a snapshot, taken from the state that it is to replace.
 *
 * A member whose disk a large file has filled needs a snapshot from behind that file's removal, and
 * has no room for it while it holds the file. So it sheds content, of its largest files first. The
 * cluster loses nothing: a majority without this member has committed the snapshot's entry.
 *
 * A row of `body` that is shed keeps its hash, and has a number in place of its data. That is
 * damage like any other, also after a crash: what reads the row or copies it into a snapshot fails
 * with -EUCLEAN (body_data()). Names, attributes, small values and open files are left alone.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_SHED_H
#define RAFTFS_STORE_SNAPSHOT_SHED_H

#include "store/store.h"

/*
 * Sheds content if `free_bytes` are too few for a snapshot of this size, and only if that makes
 * room enough; the disk gets it soon after. Any thread that may wait. 0 or a negative errno.
 */
int store_shed(struct store *store, uint64_t snapshot_bytes, uint64_t free_bytes);

/* From then until store_install(); the store has no room for changes meanwhile. Any thread. */
bool store_has_shed(const struct store *store);

#endif
