/* SPDX-License-Identifier: MIT */
/*
 * watchdog.h - finds stuck requests and a stuck notifier, for the `health:` line (mount_stuck()).
 *
 * A request is *stuck* once it is older than its deadlines can explain. Requests that have no
 * deadline by design never are: those that wait for a lock, for other rewrites, for an event or for
 * a snapshot to be taken. Nor is a query that still gets pages from the disk. The notifier is stuck
 * once one invalidation has been blocked in the kernel for as long.
 *
 * There is no timer: live requests are listed in arrival order, and examined on demand.
 *
 * Thread: the loop's, except watchdog_notify_begin() and watchdog_notify_end(): the notifier's.
 */
#ifndef RAFTFS_FUSE_WATCHDOG_H
#define RAFTFS_FUSE_WATCHDOG_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/list.h"

struct request;

struct watchdog {
    struct list live; /* linked by request.in_watchdog, oldest first */
    uint32_t live_count;
    _Atomic uint64_t notify_since_us; /* 0: no invalidation is in progress */
};

void watchdog_add(struct watchdog *watchdog, struct request *r);
void watchdog_remove(struct request *r);

/* NULL: there is none. */
struct request *watchdog_newest(struct watchdog *watchdog);

/* Around each invalidation that can block. */
void watchdog_notify_begin(struct watchdog *watchdog);
void watchdog_notify_end(struct watchdog *watchdog);

#endif
