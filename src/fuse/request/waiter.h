/* SPDX-License-Identifier: MIT */
/*
 * waiter.h - first-in, first-out queues of things that wait for an event on the loop.
 *
 * A queue is a list of base/list.h. A waiter is embedded in its owner, and is in at most one queue.
 * Resuming takes it off the queue first, so it may free its owner, free the queue, or wait again.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_WAITER_H
#define RAFTFS_FUSE_WAITER_H

#include "base/list.h"
#include "fuse/request/timer.h"

struct waiter {
    struct list_link link;
    struct timer poll;
    void (*resume)(struct waiter *waiter, int status);
};

void waiters_add(struct list *queue, struct waiter *waiter);

/* NULL: there is none. */
static inline struct waiter *waiters_first(const struct list *queue)
{
    return list_entry(list_first(queue), struct waiter, link);
}

/*
 * Also resumes the waiter with -ETIME after `delay`. For events of other nodes, which never come
 * without a quorum, and which installing a snapshot skips.
 */
void waiter_poll(struct waiter *waiter, struct timers *timers, enum timer_delay delay);

/* Takes it off its queue, if it is in one. */
void waiter_remove(struct waiter *waiter);

/* `status`: 0, or the negative errno with which the event failed. */
void waiter_resume(struct waiter *waiter, int status);

/* Those that are in the queue now, in order. */
void waiters_resume(struct list *queue, int status);

/* Moves all of `from` to `to`, which need not be initialized. */
void waiters_move(struct list *from, struct list *to);

#endif
