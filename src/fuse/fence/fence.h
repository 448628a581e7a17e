/* SPDX-License-Identifier: MIT */
/*
 * fence.h - a process that has lost its lock changes nothing.
 *
 * When a lock is lost, the handle through which it was taken is *lost*, with its descriptors. A
 * process that has a lost descriptor is *fenced*, with its descendants: its changes fail with EIO.
 * Every change passes fence_check() before it is sent to the cluster. README.md has all the rules.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCE_H
#define RAFTFS_FUSE_FENCE_FENCE_H

#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "formats/handover.h"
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

/* Whether a process in another PID namespace has. All of those are then fenced. */
bool fence_has_foreign_holder(const struct mount *m);

/* Calls `done`, at once or later, with 0 or -EIO. */
void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx);

/* The same for a request: its flow resumes with r->status set. */
void fence_check_request(struct request *r);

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

/* Its fields in the record of a handle (continuity/handle_handover.h). `has_losses`: any record is
 * of a lost one. That is for 0.9.0's records, which lack `is_kept_by_opener`. */
void fence_save_handle(const struct handle *handle, struct handover_handle *record);
void fence_restore_handle(struct handle *handle, const struct handover_handle *record,
                          bool has_losses);

#endif
