/* SPDX-License-Identifier: MIT */
/*
 * fence.h - a holder that has lost its lock changes nothing.
 *
 * The rule: when a lock is lost, the descriptor through which it was taken is *lost* until it is
 * closed and unmapped. A process that has a lost descriptor is *fenced*, with its descendants:
 * every change that they make fails with EIO, in whichever file. A descendant without the
 * descriptor may take the lock itself, and is then free, with its own descendants.
 *
 * Locks are also lost when the daemon ends. The next daemon at the mount point fences those holders
 * (previous_holders.h). While changes arrive, it *sweeps* /proc once a second to learn when they
 * are gone.
 *
 * Every change passes fence_check() before it is proposed. One that has passed already names the
 * lock lease, and is refused where it is applied (store/locks/lock_leases.h).
 *
 * Two kinds of change have no caller to look at: a deferred truncation or creation, and the
 * writeback of a mapped page. Their process may be gone by then, so their *handle* is fenced while
 * it can still be told: when a fenced process opens it, or by a *survey* at the moment of the loss
 * (fenced_handles.h). Changes wait for the survey. A process that gets a lost descriptor later
 * causes another one (passed_descriptors.h).
 *
 * If /proc blocks, a caller is examined again without the mappings. If it still blocks, its change
 * is refused.
 *
 * Thread: the loop's. /proc is read in inquiries, and only while a descriptor is lost.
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
struct previous_holders;

/* A mount's. */
struct fence {
    uint64_t loss;     /* numbers the last one, uniquely among this process's mounts */
    uint64_t closes;   /* of lost descriptors, each of which may leave a mapping */
    uint32_t scans;    /* that are running */
    bool expects_loss; /* by one of those, so all changes wait for them */
    bool spreads;      /* they also end the other locks of fenced processes */
    struct list waiting;
    struct array users;                /* passed_descriptors.c's */
    struct lock_record *record;        /* NULL: the mount is not served */
    struct previous_holders *previous; /* NULL: earlier mounts have left no lock */
    bool has_previous_holders;         /* as far as is known */
    pid_t survivor;                    /* that the last sweep found */
    uint64_t next_sweep_us;            /* UINT64_MAX while one runs */
};

void fence_init(struct fence *fence);

/* Before the first request is read: finds earlier mounts' locks, and records the handles' own. */
void fence_open(struct mount *m);

/* Before the handles are closed, so that their holders stay recorded for the next daemon. */
void fence_close(struct mount *m);

/* Whether any process may have lost a lock. */
bool fence_has_losses(const struct mount *m);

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

/* True: `waiter` is resumed once the running surveys have ended. */
bool fence_await_scans(struct mount *m, struct waiter *waiter);

/* After those: whether a fenced process or a suspect may have stored to the file's dirty pages. */
bool fence_refuses_pages(const struct inode *inode);

/* Whether any descriptor of the handle's file is lost, also on an earlier mount. */
bool fence_file_is_lost(const struct handle *handle);

/* RELEASE. */
void fence_release(struct handle *handle);

#endif
