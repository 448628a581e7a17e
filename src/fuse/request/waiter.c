/* SPDX-License-Identifier: MIT */
#include "fuse/request/waiter.h"

#include <assert.h>
#include <errno.h>

#include "base/map.h"

void waiters_add(struct waiters *queue, struct waiter *w)
{
    assert(!w->queue);
    w->queue = queue;
    TAILQ_INSERT_TAIL(queue, w, link);
}

static void on_poll(struct timer *timer)
{
    waiter_resume(map_entry(timer, struct waiter, poll), -ETIME);
}

void waiter_poll(struct waiter *w, struct timers *timers, enum timer_delay delay)
{
    w->poll.expired = on_poll;
    timer_start(timers, &w->poll, delay);
}

void waiter_remove(struct waiter *w)
{
    if (w->queue)
        TAILQ_REMOVE(w->queue, w, link);
    w->queue = NULL;
    timer_stop(&w->poll);
}

void waiter_resume(struct waiter *w, int status)
{
    waiter_remove(w);
    w->resume(w, status);
}

void waiters_move(struct waiters *from, struct waiters *to)
{
    TAILQ_INIT(to);
    TAILQ_CONCAT(to, from, link);
    for (struct waiter *w = TAILQ_FIRST(to); w; w = TAILQ_NEXT(w, link))
        w->queue = to;
}

void waiters_resume(struct waiters *queue, int status)
{
    struct waiters taken;
    waiters_move(queue, &taken);
    while (!TAILQ_EMPTY(&taken))
        waiter_resume(TAILQ_FIRST(&taken), status);
}
