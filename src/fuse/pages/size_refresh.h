/* SPDX-License-Identifier: MIT */
/*
 * size_refresh.h - makes the kernel's size of an open file right before a lock call or a GETATTR
 * returns.
 *
 * SEEK_END, page faults and sendfile(2) use the size in the kernel's inode, not the answer to their
 * GETATTR. The kernel discards that answer if the inode was touched while it was on its way: by an
 * older answer that a slow thread has only now taken in, by one of our invalidations, or on some
 * kernels by the end of an AIO read. Nothing tells the daemon.
 *
 * The kernel follows the resizing that it requests itself, unless that is deferred or times out.
 * Any other leaves an open file *unsettled*, and the next lock call or GETATTR waits until its size
 * is *settled*:
 *
 *     growth     FUSE_NOTIFY_STORE raises the size, and discards the answers on their way. Cached
 *                pages are dropped first: the last one has zeros beyond the old end.
 *     shrinking  No notification lowers the size; only an answer does. So the daemon opens the
 *                file through a descriptor of the caller, and calls statx(2) until the kernel shows
 *                the new size. Direct reads wait meanwhile. That also serves a file with a new mode
 *                or owner, whose answer a STORE must not discard.
 *
 * A caller can make that search in /proc as slow as it likes, so no request waits for another's. If
 * it finds nothing, a stat is left to its own answer. For a request through a descriptor the daemon
 * opens the file by itself (cache/own_descriptor.h). If that fails too, SEEK_END gets ESTALE until
 * nothing can discard its own answer: the file has no pages, and was neither changed nor read for a
 * second.
 * A file that only may have shrunk, as any may after a restart, may also have grown, so the next
 * OPEN raises it.
 *
 * Growth is also sent without a request, but nothing waits for that (size_push.h).
 *
 * A file that is not open needs none of this. Of the answers that predate a change the kernel takes
 * at most one, so of the two that open(2) and the next call get, it takes one too. But in
 * a cached volume open(2) may ask nothing, so there its OPEN raises the size after a recent change.
 *
 * Both ways may wait for the locks of pages, but for none of an inode or a directory. So they have
 * a thread of their own (notify.h), and a request that holds such a lock may wait for it.
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_FUSE_PAGES_SIZE_REFRESH_H
#define RAFTFS_FUSE_PAGES_SIZE_REFRESH_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "fuse/request/last_walk.h"
#include "store/types.h"

struct inode;
struct mount;
struct request;

/* A mount's. */
struct sizes {
    uint32_t settlings;   /* in progress; they need requests to be read */
    _Atomic(pid_t) asker; /* the thread that calls statx(2) */
    struct walk told;     /* by thread: the size of the last regular file that it was told, + 1 */
};

/* A batch is about to be visible. The applying thread. */
void size_refresh_note_changes(struct mount *m, const struct store_change *items, uint32_t count);

/* The tree was replaced, or a restart in place has lost the record. Any thread. */
void size_refresh_unsettle_all(struct mount *m);

/* An OPEN or CREATE is about to be answered. */
void size_refresh_note_open(const struct request *r, const struct store_attr *attr);

/* A SETATTR has succeeded, and is about to be answered with r->result.attr. */
void size_refresh_note_setattr(const struct request *r);

/* The kernel is told the size before a deferred truncation, and no write will lower it again. */
void size_refresh_note_hidden(struct inode *inode, uint64_t bytes);

/* The kernel is given this size with a name, which may do the same. */
void size_refresh_note_entry(struct mount *m, uint64_t nodeid, const struct store_attr *attr);

/* An append has landed elsewhere than at the kernel's size, to which the kernel still adds it. */
void size_refresh_note_moved_append(const struct request *r);

/* A change of r->handle's file has an unknown outcome. */
void size_refresh_note_lost_change(const struct request *r);

/* Whether it is the daemon's own GETATTR, which needs no barrier and must not wait to be settled.
 */
bool size_refresh_is_own(const struct request *r);

/*
 * The flow resumes once the kernel has the size in r->result.attr, or a later one. The request is a
 * GETATTR, which may get an error in r->status, or has got a lock and cannot fail.
 */
void size_refresh_settle(struct request *r);

/* The same for an OPEN, after cached attributes or a GETATTR that was not settled. */
void size_refresh_settle_open(struct request *r);

/*
 * Before the answer to a GETATTR whose permissions the kernel has. A new mtime makes it drop all
 * pages (fuse_change_attributes), although none is stale after its own writes. So it is then made
 * to discard the answer, which stat(2) still returns (fuse_do_getattr). Turning AUTO_INVAL_DATA off
 * instead would leave stale pages after a stat that shows another node's change, or in .raft/local.
 */
void size_refresh_keep_pages(const struct request *r);

/*
 * Whether the kernel must keep a size above the one in `attr`. On a read-only client, the holder of
 * an outdated lock (lock/optimistic_locks.h) would otherwise find an early end of file in the page
 * cache, without a READ that could fail. So answers are discarded, and nothing is settled.
 */
[[nodiscard]] bool size_refresh_must_stay(struct mount *m, uint64_t nodeid,
                                          const struct store_attr *attr);

/* A gate, before a direct read. */
bool size_refresh_hold_read(struct request *r);

#endif
