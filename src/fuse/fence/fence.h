/* SPDX-License-Identifier: MIT */
/*
 * fence.h - a process that has lost its lock changes nothing.
 *
 * A lock can end while its holder still runs: the node was cut off, or the daemon crashed. Another
 * node's process may then take the lock, and the old holder must not overwrite its work.
 *
 *     node1$ flock job.lock sh -c 'sleep 60; echo old > result'      # node1 is cut off now
 *     node2$ flock job.lock sh -c 'echo new > result'                # runs 10 s later
 *     node1: sh: cannot create result: Input/output error            # after node1 has returned
 *
 * A *handle* is one open(2), with all descriptors that were duplicated or inherited from it. FUSE
 * names a request's handle and calling thread, but not who else has that handle. So the daemon
 * infers that from /proc, in *inquiries*: jobs on other threads that give up if a read blocks.
 *
 * 1. When a lock is lost, the handle through which it was taken is *lost*, with its descriptors,
 *    until all of them are closed and unmapped.
 * 2. A process that has a lost descriptor is *fenced*: every change that it makes fails with EIO,
 *    in any file of the mount. So is one that receives such a descriptor later.
 * 3. Its descendants are fenced too, and so is its session if it leads that. A descendant without
 *    the descriptor may take the lock itself, and is then free, with its own descendants.
 * 4. Every change passes fence_check() before it is sent to the cluster. While a descriptor is
 *    lost, that searches the caller and its ancestors. Otherwise /proc is not read.
 * 5. The writeback of a mapped page has no caller, nor has a truncation or creation that open(2)
 *    has deferred. So their handle is fenced instead: when a fenced process opens it, or by a scan
 *    of all processes at the moment of the loss. Changes wait for that scan.
 * 6. The cluster refuses all of the node's changes that were on their way at the loss. They are
 *    sent again, except those of *suspects*: processes that may have made them under the lock.
 * 7. A daemon's end loses all its locks. The next one at that mount point fences their holders.
 * 8. If /proc blocks, a caller is searched again without its mappings, and then its change is
 *    refused. If /proc hides a process's descriptors, only a lost handle's opener is fenced.
 * 9. The log, `health:` and `raftfsctl locks` name the fenced processes, and each lost handle for
 *    which none is found.
 *
 *     fence.c                the check of each change (4, 5, 8)
 *     lost_descriptors.c     whether one process has a lost descriptor (2)
 *     lineage.c              whether it or an ancestor has (3)
 *     search_cache.c         saves repeating those searches
 *     fence_inquiry.c        runs them on a copy of the handles, and keeps that copy complete
 *     process_scan.c         a list of all processes, with their files and who is fenced (5)
 *     scan_passes.c          runs such a scan, also past processes that block it
 *     handle_users.c         which processes of a scan use a handle
 *     fenced_handles.c       fences handles by the scan after a loss (5)
 *     passed_descriptors.c   and later, when a process has received a lost descriptor (2)
 *     resend_rules.c         which refused changes are sent again (6)
 *     lock_record.c          the locked handles, in a file that outlasts the daemon (7)
 *     previous_holders.c     whether a process has one of those, of a dead mount (7)
 *     fenced_processes.c     names them for the operator (9)
 *     second_inode.c         gives a database's new users other pages than the fenced ones
 *
 * docs/reference/locks.md has the promises and their limits.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCE_H
#define RAFTFS_FUSE_FENCE_FENCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "fuse/request/hooks.h"
#include "fuse/request/waiter.h"

struct handle;
struct inode;
struct lock_record;
struct mount;
struct request;

/* A mount's. */
struct fence {
    uint64_t loss;     /* numbers the last one, uniquely among this process's mounts */
    uint64_t closes;   /* of lost descriptors, each of which may leave a mapping */
    uint32_t scans;    /* that are running */
    bool expects_loss; /* by one of those, so all changes wait for them */
    bool spreads;      /* they also end the other locks of fenced processes */
    struct list waiting;
    struct array users;         /* passed_descriptors.c's */
    struct lock_record *record; /* NULL: the mount is not served */
    struct array dead_locks;    /* previous_holders.h; empty once their holders are gone */
    struct list inquiries;      /* fence_inquiry.c's */
};

void fence_init(struct fence *fence);

/* Before the first request is read: finds earlier mounts' locks, and records the handles' own. */
void fence_open(struct mount *m);

/* Before the handles are closed, so that their holders stay recorded for the next daemon. */
void fence_close(struct mount *m);

/* Whether any process may have lost a lock. */
bool fence_has_losses(const struct mount *m);

/* Whether a process in another PID namespace has. */
bool fence_has_foreign_holder(const struct mount *m);

/* Calls `done`, at once or later, with 0 or -EIO. */
void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx);

/* The same for a request: `then` runs with r->status set. */
void fence_check_request(struct request *r, void (*then)(struct request *r));

/* The handle's lock is lost. After the last one, call fenced_handles_find(). */
void fence_lose(struct handle *handle);

/* Every process is searched afresh (search_cache.h). */
void fence_forget_searches(struct mount *m);

/* Around an inquiry for which writebacks must wait. */
void fence_begin_scan(struct mount *m);
void fence_end_scan(struct mount *m);

/* True: `waiter` is resumed once the running scans have ended. */
bool fence_await_scans(struct mount *m, struct waiter *waiter);

/* After those: whether a fenced process or a suspect may have stored to the file's dirty pages. */
bool fence_refuses_pages(const struct inode *inode);

/* Whether any descriptor of the handle's file is lost, also on an earlier mount. */
bool fence_file_is_lost(const struct handle *handle);

/* RELEASE. */
void fence_release(struct handle *handle);

#endif
