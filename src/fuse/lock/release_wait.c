/* SPDX-License-Identifier: MIT */
#include "fuse/lock/release_wait.h"

#include <errno.h>

#include "fuse/file/submit.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/writeback/failed_pages.h"

static void await_deferred(struct release_wait *wait);

static bool may_fail(const struct release_wait *wait)
{
    return wait->lock->op != COMMAND_UNLOCK;
}

static void on_retained_settled(struct waiter *waiter, int status)
{
    struct release_wait *wait = map_entry(waiter, struct release_wait, waiter);
    if (submit_is_outage(status) || (status < 0 && may_fail(wait))) {
        wait->done(wait, status);
        return;
    }
    if (status < 0) {
        wait->lost_status = status;
        failed_pages_drop(inode_find(wait->mount, wait->retained_ino),
                          "they cannot be written back before an unlock");
    }
    await_deferred(wait);
}

static void await_retained(struct release_wait *wait)
{
    wait->waiter.resume = on_retained_settled;
    if (!failed_pages_await(wait->mount, wait->lock, &wait->waiter, &wait->retained_ino))
        wait->done(wait, 0);
}

static void on_deferred_settled(struct waiter *waiter, int status)
{
    struct release_wait *wait = map_entry(waiter, struct release_wait, waiter);
    if (status == -ENOSPC && !may_fail(wait))
        await_retained(wait);
    else if (status < 0)
        wait->done(wait, status);
    else
        await_deferred(wait);
}

static void await_deferred(struct release_wait *wait)
{
    if (wait->mount->intake.is_at_rest)
        return; /* no request is left, and the successor sends the UNLOCK */
    wait->waiter.resume = on_deferred_settled;
    if (!deferred_await_all(wait->mount, wait->horizon, &wait->waiter))
        await_retained(wait);
}

static void on_searched(void *ctx)
{
    struct release_wait *wait = ctx;
    wait->is_searching = false;
    await_deferred(wait);
}

void release_wait_init(struct release_wait *wait, struct mount *m, const struct command *lock,
                       release_wait_fn *done)
{
    *wait = (struct release_wait){
        .mount = m, .lock = lock, .done = done, .horizon = deferred_horizon(m)};
}

void release_wait_start(struct release_wait *wait, const struct lock_owner *holder)
{
    wait->is_searching = holder != NULL;
    if (holder)
        release_order_mark_changes(&holder->holders, holder->handle, holder->whole, on_searched,
                                   wait);
    else
        await_deferred(wait);
}
