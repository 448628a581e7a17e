/* SPDX-License-Identifier: MIT */
/*
 * watchdog.h - finds stuck requests and a stuck notifier, for the `health:` line (mount_stuck()).
 *
 * A request is *stuck* once it is older than its deadlines can explain. Requests that have no
 * deadline by design never are: those that wait for a lock, for other rewrites, for an event or for
 * a snapshot to be taken. Nor is a query that still gets pages from the disk. The notifier is stuck
 * once one invalidation has been blocked in the kernel for as long.
 *
 * A long timeout would explain an hour. So a request that does not itself wait for the cluster is
 * judged by the capped one (base/timeout_cap.h), counted from when a leader was last missing.
 *
 * There is no timer: live requests are listed in arrival order, and examined on demand.
 *
 * Thread: the loop's, except watchdog_notify_begin() and watchdog_notify_end(): the queue's.
 */
#ifndef RAFTFS_FUSE_WATCHDOG_H
#define RAFTFS_FUSE_WATCHDOG_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/list.h"

struct request;

enum watchdog_queue { WATCHDOG_INODES, WATCHDOG_NAMES, WATCHDOG_QUEUES }; /* cache/notify.h */

struct watchdog {
    struct list live; /* linked by request.in_watchdog, oldest first */
    uint32_t live_count;
    uint64_t leaderless_us;                            /* when mount_stuck() last found no leader */
    _Atomic uint64_t notify_since_us[WATCHDOG_QUEUES]; /* 0: no invalidation is in progress */
};

void watchdog_add(struct watchdog *watchdog, struct request *r);
void watchdog_remove(struct request *r);

/* NULL: there is none. */
struct request *watchdog_newest(struct watchdog *watchdog);

/* Around each invalidation that can block. */
void watchdog_notify_begin(struct watchdog *watchdog, enum watchdog_queue queue);
void watchdog_notify_end(struct watchdog *watchdog, enum watchdog_queue queue);

/* When the oldest of those in progress began; or 0. */
uint64_t watchdog_notify_since_us(const struct watchdog *watchdog);

#endif
