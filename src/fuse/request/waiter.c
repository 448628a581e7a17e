/* SPDX-License-Identifier: MIT */
#include "fuse/request/waiter.h"

#include <assert.h>
#include <errno.h>

#include "base/map.h"

void waiters_add(struct list *queue, struct waiter *w)
{
    assert(!list_is_linked(&w->link));
    list_push_back(queue, &w->link);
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
    list_unlink(&w->link);
    timer_stop(&w->poll);
}

void waiter_resume(struct waiter *w, int status)
{
    waiter_remove(w);
    w->resume(w, status);
}

void waiters_move(struct list *from, struct list *to)
{
    list_init(to);
    list_splice(to, from);
}

void waiters_resume(struct list *queue, int status)
{
    struct list taken;
    waiters_move(queue, &taken);
    while (!list_is_empty(&taken))
        waiter_resume(waiters_first(&taken), status);
}
