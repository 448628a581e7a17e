/* SPDX-License-Identifier: MIT */
/*
 * fence.h - a holder that has lost its lock changes nothing.
 *
 * The rule: when a lock is lost, the descriptor through which it was taken is *lost* until it is
 * closed. A process that has a lost descriptor is *fenced*, with its descendants: every change that
 * they make fails with EIO, in whichever file. A descendant without the descriptor may take the
 * lock itself, and is then free, with its own descendants.
 *
 * Every change passes fence_check() before it is proposed. One that has passed already names the
 * lock lease, and is refused where it is applied (store/locks/lock_leases.h).
 *
 * Two kinds of change have no caller to look at: a deferred truncation or creation, and the
 * writeback of a mapped page. Their process may be gone by then, so their *handle* is fenced while
 * it can still be told: when a fenced process opens it, or by a *survey* of all openers at the
 * moment of the loss. Such changes wait for the survey.
 *
 * Thread: the loop's. /proc is read on libuv's pool, and only while a descriptor is lost.
 */
#ifndef RAFTFS_FUSE_LOCK_FENCE_H
#define RAFTFS_FUSE_LOCK_FENCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fuse/request/waiter.h"

struct handle;
struct mount;
struct request;

/* A mount's. */
struct fence {
    uint32_t lost_handles; /* that are still open */
    uint32_t surveys;      /* that are running */
    struct waiters waiting;
};

void fence_init(struct fence *fence);

/* Where a change comes from. */
struct fence_origin {
    struct handle *handle; /* or NULL; stays open until `done` */
    pid_t caller;          /* thread id; 0: there is none, or it is in another PID namespace */
    bool writeback;
    bool locks; /* it is a request for a lock */
};

/* Calls `done`, at once or later, with 0 or -EIO. */
void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx);

/* The same for a request: `then` runs with r->status set. */
void fence_check_request(struct request *r, void (*then)(struct request *r));

/* The handle's lock is lost. After the last one, call fence_survey(). */
void fence_lose(struct handle *handle);
void fence_survey(struct mount *m);

/* Whether any descriptor of the handle's file is lost. */
bool fence_file_is_lost(const struct handle *handle);

/* RELEASE. */
void fence_release(struct handle *handle);

#endif
