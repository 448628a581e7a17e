/* SPDX-License-Identifier: MIT */
/*
 * cached_volumes.h - volumes whose names and attributes the kernel keeps for a second.
 *
 * They are given and invalidated as with consistency=local (names.h), but every request passes its
 * barrier, and the timeout bounds what an outage or a crash leaves behind.
 *
 * Each inode that the kernel knows has its volume recorded, as of a store_cached_version(). A
 * directory's GETATTR asks the store if that is outdated, and what is found in it inherits the
 * result. Handover and ledger have the volume, so a successor goes on invalidating.
 *
 * An open may have walked its path before this node learned of a change. So it walks again
 * (revocation.h) for a second after another node has changed the file, or has moved a directory or
 * removed a symbolic link of its volume. A lock is granted once all invalidations are done.
 *
 * Thread: the loop's, unless stated. The state is the kernel_cache's, under the notifier's lock.
 */
#ifndef RAFTFS_FUSE_CACHE_CACHED_VOLUMES_H
#define RAFTFS_FUSE_CACHE_CACHED_VOLUMES_H

#include "fuse/request/request.h"

/* Before the query, so that any change which that misses is invalidated. */
void cached_begin(struct request *r);

/* The end of GETATTR's query, 0 or -EAGAIN; and its result, which is in `value`. */
int cached_find_volume(const struct request *r, struct query_result *result);
void cached_note_volume(const struct request *r);

/* The kernel is given this inode by a name in r->nodeid. */
void cached_inherit(const struct request *r, uint64_t nodeid, bool is_dir);

/* How long it may keep the request's answer; for a name, after cached_inherit(). */
double cached_timeout(const struct request *r);

/* The change is about to be visible. The applying thread, under the lock. */
void cached_note_change(struct kernel_cache *cache, const struct store_change *change);

/* Whether an open may have come by an outdated name, or left the kernel with an outdated size. */
bool cached_may_mislead(const struct request *r);

#endif
