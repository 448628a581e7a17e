/* SPDX-License-Identifier: MIT */
/*
 * watchdog.h - finds stuck requests and a stuck notifier, for the `health:` line
 * (watchdog_find_stuck()).
 *
 * A request is *stuck* once it is older than its deadlines can explain. Requests that have no
 * deadline by design never are: those that wait for a lock, for other rewrites, for an event or for
 * a snapshot to be taken. Nor is a query that still gets pages from the disk. The notifier is stuck
 * once one invalidation has been blocked in the kernel for as long.
 *
 * A long timeout would explain an hour. So a request that does not itself wait for the cluster is
 * judged by the capped one (base/timeout_cap.h), counted from when a leader was last missing.
 *
 * No timeout explains a wait for this node's own work, so that is stuck after STUCK_LEAST_MS. Code
 * that starts such a wait marks it with its place, which `health:` names. Reads of /proc need no
 * mark: the oldest inquiry counts (caller/inquiry.h). Nor do queries, which the daemon reports as
 * stalled reads (watchdog_oldest_query()). The kernel may in turn wait for the cluster, so a wait
 * for it is excused while a request has long waited for that, and while pages are being written
 * back.
 *
 * `health:` also names the step (flow.h) of the oldest stuck request. The log does so once.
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
#include "fuse/mount_types.h"

struct mount;
struct request;

enum watchdog_queue { WATCHDOG_INODES, WATCHDOG_NAMES, WATCHDOG_QUEUES }; /* cache/notify.h */

/* Causes come before their symptoms: of several, the first is named. */
enum watchdog_place {
    WATCHDOG_DISK,
    WATCHDOG_FENCE,
    WATCHDOG_PROC,
    WATCHDOG_KERNEL,
    WATCHDOG_UNKNOWN,
    WATCHDOG_PLACES
};

/* One wait for this node's own work; embedded in what waits. All zero at first. */
struct watchdog_wait {
    struct list_link link;
    enum watchdog_place place;
    uint32_t opcode;               /* of its request; or 0 */
    const struct request *request; /* or NULL */
    uint64_t since_us;
};

struct watchdog {
    struct list live; /* linked by request.in_watchdog, oldest first */
    uint32_t live_count;
    struct list waits;      /* oldest first */
    uint64_t writeback_us;  /* when a WRITE of dirty pages last ended */
    uint64_t leaderless_us; /* when watchdog_find_stuck() last found no leader */
    bool has_reported;      /* the requests that are stuck now, in the log */
    _Atomic uint64_t notify_since_us[WATCHDOG_QUEUES]; /* 0: no invalidation is in progress */
};

void watchdog_add(struct watchdog *watchdog, struct request *r);
void watchdog_remove(struct request *r);

/* A second beginning replaces the first, and an end without one does nothing. `r` may be NULL. */
void watchdog_wait_begin(struct watchdog *watchdog, struct watchdog_wait *wait,
                         enum watchdog_place place, uint32_t opcode, const struct request *r);

static inline void watchdog_wait_end(struct watchdog_wait *wait)
{
    list_unlink(&wait->link);
}

/* NULL: there is none. */
struct request *watchdog_newest(struct watchdog *watchdog);

/* Around each invalidation that can block. */
void watchdog_notify_begin(struct watchdog *watchdog, enum watchdog_queue queue);
void watchdog_notify_end(struct watchdog *watchdog, enum watchdog_queue queue);

/* When the oldest of those in progress began; or 0. */
uint64_t watchdog_notify_since_us(const struct watchdog *watchdog);

/* For mount_stuck() and mount_oldest_query() of mount.h. */
struct mount_stuck watchdog_find_stuck(struct mount *m, uint64_t now_us);
uint64_t watchdog_oldest_query(struct mount *m);

#endif
