/* SPDX-License-Identifier: MIT */
/*
 * coherence.h - keeps the kernel's page cache coherent with this node's own writes.
 *
 * This concerns the changes of content: a write, a copy or a punched hole. *Page I/O* is a READ for
 * the page cache or a writeback. A cached page is stale if it was read before a change of its
 * bytes was applied. The kernel writes whole pages back, so one store to a stale page would undo
 * the change.
 *
 * Linux 6.1 leaves cached pages alone when it sends a direct write. Later kernels drop them first,
 * but a fault can read them again before the WRITE arrives. So on every kernel:
 *
 *  1. A change and page I/O that overlap are never in the log together: the later one waits.
 *  2. Once a direct change of a file with cached pages is applied, its pages are invalidated. It is
 *     answered after that, and after the writebacks that the kernel had queued by then.
 *  3. Until then, writebacks of stale pages skip the changed bytes. A page that the kernel has read
 *     again is written whole, since a store to it may come after the change.
 *
 * Invalidating before the change would need no third rule, but cannot work: faults must then wait
 * until the change is applied, and a waiting fault holds a page lock that the invalidation needs.
 *
 * A write through the page cache (before Linux 6.6) gets the first rule only. It has updated its
 * pages, and may hold the lock of the last one until it is answered. That leaves a race which no
 * request reveals: a page can be dropped and read again between that update and the WRITE. The
 * other rules would only trade it for another. A writeback of that stale page is identical to one
 * in which a thread has seen the write and stored the old bytes again, and so are all requests
 * before it and the result of FUSE_NOTIFY_RETRIEVE. Rule 3 would drop that store.
 *
 * So the pages of such a write are invalidated later, and nothing waits for that.
 *
 * An applied change invalidates all pages of its file (change_invalidation.h), unless these rules
 * cover it. The applying thread cannot tell which command it has applied, so each covered write in
 * the log leaves a *credit*, and a change by this node uses one up. One that had timed out may use
 * up another write's. That write then finds none, or invalidates the file when it fails.
 *
 * Nor does Linux 6.1 write dirty pages back before a direct read, so an invalidation does that.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PAGES_COHERENCE_H
#define RAFTFS_FUSE_PAGES_COHERENCE_H

#include "fuse/cache/notify.h"
#include "fuse/request/request.h"

struct inode;

/* One command on an extent of r->handle's file, from its proposal until no page is stale. */
struct extent_io;

/* Whether it is a READ for mmap(2), sendfile(2) or a cached descriptor, or a writeback. */
static inline bool coherence_is_page_io(const struct request *r)
{
    return r->fi.writepage || (r->opcode == FUSE_READ && r->fi.lock_owner == 0);
}

/* A gate, for rule 1. */
bool coherence_hold(struct request *r, struct extent extent);

/* A READ for the page cache has passed coherence_hold(), and is about to ask the store. */
void coherence_note_read(const struct request *r);

/* Rule 3: the first part of a writeback's `extent` that is to be written. Empty: there is none. */
struct extent coherence_next_part(const struct request *r, struct extent extent);

/* A change or a writeback has passed coherence_hold(), and is about to be proposed. */
struct extent_io *coherence_begin(struct request *r, struct extent extent);

/*
 * Its command has changed this extent, which is empty if it has failed. Frees `io` and returns
 * NULL, unless pages are to be invalidated. The result is valid until the caller returns to the
 * loop.
 */
struct extent_io *coherence_end(struct extent_io *io, struct extent changed);

/*
 * Rule 2: the flow resumes once no page is stale. `io` is the result of coherence_end(). A mount
 * that is stopping invalidates nothing, so there the request fails with ENOTCONN instead.
 */
void coherence_await(struct extent_io *io, struct request *r);

/* Whether the rules cover a change by this node. Under mount->files->open_lock, any thread. */
bool coherence_take_credit(struct inode *inode);

/* Whether a direct read of this file may miss stores to a mapping. `inode` may be NULL. */
bool coherence_hides_stores(const struct inode *inode, uint64_t nodeid);

/* Before a direct read: the flow resumes once the store has all stores to the extent. */
void coherence_write_back(struct request *r, struct extent extent);

/* Whether an invalidation is in progress, for which requests must be read. */
bool coherence_is_invalidating(const struct mount *m);

#endif
