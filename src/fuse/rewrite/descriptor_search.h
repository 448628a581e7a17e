/* SPDX-License-Identifier: MIT */
/*
 * descriptor_search.h - whether a process has a descriptor of a handle.
 *
 * A process that has a descriptor with a deferred change or a rewrite sees its
 * own truncation, and never waits for its own rewrite: `{ echo a; cat f; } > f`. FUSE does not say
 * who has inherited or duplicated a descriptor, but it reports each close(2): the process that
 * opened the file counts as having one until it closes one. Others are looked up
 * (descriptor_match.h).
 *
 * Only a process's lowest and highest descriptors are searched, unless it has opened or written the
 * file, or is young enough to have inherited it. Where /proc is closed to the daemon, only the
 * opener counts; for callers in another PID namespace, only the process that wrote last.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_DESCRIPTOR_SEARCH_H
#define RAFTFS_FUSE_REWRITE_DESCRIPTOR_SEARCH_H

#include "fuse/file/inode.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/descriptor_match.h"

static inline bool descriptor_search_found_caller(const struct request *r)
{
    return r->holder == HOLDER_YES || r->holder == HOLDER_SIBLING;
}

/*
 * A gate: determines r->holder, which may take a while.
 */
bool descriptor_search_hold(struct request *r, const struct inode *inode);

/* For a search of descriptors, without lookalikes. */
struct shared_handle descriptor_search_describe(const struct handle *h);

/* Whether this thread is in the process that opened the file, or that is unknown. */
bool descriptor_search_may_be_opener(const struct handle *handle, pid_t caller);

/* Every FLUSH. `caller` is a thread id. */
void descriptor_search_note_close(struct handle *handle, pid_t caller);

/*
 * FLUSH of a handle that was never written: the flow resumes with r->holder saying whether a
 * descriptor of it remains. HOLDER_YES is certain, so another FLUSH will come. It may stay unknown.
 */
void descriptor_search_after_close(struct request *r);

#endif
