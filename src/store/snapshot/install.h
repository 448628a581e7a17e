/* SPDX-License-Identifier: MIT */
/*
 * install.h - the whole state at once, out of a snapshot.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_INSTALL_H
#define RAFTFS_STORE_SNAPSHOT_INSTALL_H

#include "store/store.h"

/*
 * Replaces the state of a running store by a snapshot's, which then stands at *index, *term.
 * Atomic: queries go on and see the old or the new state, and so does whoever opens the store after
 * a crash. Synced when it returns 0. Files open on this node that the new state lacks become
 * orphans.
 *
 * On a thread that may wait, while nothing is applied; the file must stay meanwhile. 0; -EUCLEAN:
 * the snapshot is damaged or none (reported); or another negative errno, as -ENOSPC. After an error
 * the state is the old one, but for an error of the last sync, when it is the new one and not
 * durable. Then the next call for the same snapshot only syncs. On a full disk that sync removes
 * the file, which frees space only if the caller has closed it.
 */
int store_install(struct store *store, const char *snapshot_path, uint64_t *index, uint64_t *term);

/* The inode by which an installation has replaced store.db, or is about to; or 0. Any thread. */
uint64_t store_swapped_inode(const struct store *store);

/*
 * The old cluster went on after the snapshot, and its clients may remember those indexes. A
 * restored store skips them, so that they are seen as compacted, not as future ones (etcd's
 * --bump-revision).
 */
enum { STORE_RESTORE_INDEX_GAP = 1000 * 1000 * 1000 };

/*
 * Makes DIR/store.db out of a snapshot, for the first node of a new cluster: the tree is the
 * snapshot's, sessions and configuration are nobody's any more. A store that is there already is
 * left alone (-EEXIST). Crash safe: the file appears whole, or not at all. 0 or a negative errno
 * with one line in `why`.
 */
int store_restore(const char *snapshot_path, const char *dir, uint64_t incarnation,
                  char why[STORE_WHY_BYTES]);

struct snapshot;

/*
 * Whether the file is sound: store_restore() would take it, all pages pass their checksums, and the
 * rows match the fingerprint. 0 with what it holds, or a negative errno and `why`.
 */
int store_check_snapshot(const char *snapshot_path, struct snapshot *found,
                         char why[STORE_WHY_BYTES]);

#endif
