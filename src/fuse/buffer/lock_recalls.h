/* SPDX-License-Identifier: MIT */
/*
 * lock_recalls.h - a lock shows all earlier changes, also where the kernel keeps names.
 *
 * In a cached volume (cache/cached_volumes.h) the kernel answers for a second without asking, and
 * so without a recall. A *look* is a query whose answer it may still have. A lock request first
 * passes a barrier and recalls the buffered volumes with such a look. It waits only until the look
 * has expired, so it never fails for a writer.
 *
 * The lock's own volume is left to the LOCK, which recalls it.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOCK_RECALLS_H
#define RAFTFS_FUSE_BUFFER_LOCK_RECALLS_H

#include "fuse/request/request.h"

/* The kernel may keep the answer to this query in r->buffering.volume. */
void lock_recalls_note_query(const struct request *r);

#endif
