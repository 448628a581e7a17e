/* SPDX-License-Identifier: MIT */
/*
 * refused.h - names the fenced processes (fence.h) whose changes are refused, for an operator.
 *
 * A refusal is charged to the highest ancestor of its caller that has a lost descriptor, since that
 * one has to be restarted. It is listed in .raft/locks from then on, and examined once a second
 * until it is no longer fenced. Many programs recover or exit at their first EIO. So the log,
 * `health:` and the metric only have a *persistent* one, which is refused again a second later.
 * One refusal of mapped pages is enough, if the process is still fenced by then. Its memory shows
 * older bytes, such as a mutex that was locked, so it may hang without ever making another call.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_REFUSED_H
#define RAFTFS_FUSE_LOCK_REFUSED_H

#include "base/map.h"
#include "fuse/lock/lost_descriptors.h"
#include "fuse/request/timer.h"

struct refused {
    struct map_link link; /* in lock_room.refused, by process */
    struct mount *mount;
    struct lost_holder holder; /* process 0: all in other PID namespaces */
    bool is_confirmed;         /* it was still fenced after a second */
    bool has_lost_pages;
    bool is_persistent;
    struct timer timer; /* runs unless it is being examined */
};

void refused_note(struct mount *m, struct lost_holder holder, bool is_writeback);

/* Once no timer runs. */
void refused_free_all(struct mount *m);

#endif
