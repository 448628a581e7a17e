/* SPDX-License-Identifier: MIT */
/*
 * lock_waits.h - waiters are served in order, and as soon as nothing excludes them.
 *
 * This follows "Order" in docs/reference/locks.md. Two calls that overlap may reach the cluster in
 * either order, so the order of asking is that of their first entries in the log.
 */
#ifndef RAFTFS_MOUNT_SIM_LOCK_WAITS_H
#define RAFTFS_MOUNT_SIM_LOCK_WAITS_H

#include "oracle/lock_holds.h"

/* False if its call was only waiting throughout the span, behind a holder. */
bool lock_waits_may_have_turn(const struct hold *hold, struct span span);

/* Whether the call may have closed a cycle of processes that wait for each other. */
bool lock_waits_may_deadlock(const struct call *call);

void lock_waits_judge(void);

#endif
