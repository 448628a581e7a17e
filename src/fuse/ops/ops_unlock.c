/* SPDX-License-Identifier: MIT */
/*
 * ops_unlock.c - releases fcntl(2) and flock(2) locks. close(2) does so too (ops_close.c).
 *
 * An UNLOCK outlives its request, since it is sent until it lands (lock/command_delivery.h). So it
 * is the delivery that waits for the holder's changes, unless the lock is local and needs none.
 */
#include "fuse/buffer/buffer.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/wal_locks.h"
#include "fuse/ops/lock_call.h"
#include "fuse/writeback/dying_callers.h"

enum unlock_step {
    UNLOCK_KILLED,
    UNLOCK_OWN_CHANGE,
    UNLOCK_WRITEBACK,
    UNLOCK_CHANGES,
    UNLOCK_LOSSES,
    UNLOCK_WAL_MOVE,
    UNLOCK_DELIVERY,
    UNLOCK_BUFFERED,
};

static const char *const unlock_steps[] = {
    [UNLOCK_KILLED] = "killed callers",    [UNLOCK_OWN_CHANGE] = "own deferred change",
    [UNLOCK_WRITEBACK] = "dirty pages",    [UNLOCK_CHANGES] = "holder's changes",
    [UNLOCK_LOSSES] = "verdict on losses", [UNLOCK_WAL_MOVE] = "move of local locks",
    [UNLOCK_DELIVERY] = "delivery",        [UNLOCK_BUFFERED] = "buffered changes",
};

static int run_unlock(struct request *r, int step)
{
    struct lock_request *l = lock_request_of(r);
    switch ((enum unlock_step)step) {
    case UNLOCK_KILLED:
        return flow_wait_if(dying_callers_hold_lock(r));
    case UNLOCK_OWN_CHANGE:
        if (lock_call_hold_for_commit(l))
            return FLOW_WAITS;
        return lock_owner_has_any(l) ? FLOW_NEXT : UNLOCK_LOSSES;
    case UNLOCK_WRITEBACK:
        lock_call_write_back(l);
        return FLOW_WAITS;
    case UNLOCK_CHANGES:
        if (!wal_locks_unlock_follows_changes(l))
            return FLOW_NEXT;
        held_locks_await_changes(l);
        return FLOW_WAITS;
    case UNLOCK_LOSSES:
        flow_retry_at(r, UNLOCK_LOSSES);
        if (buffer_hold_unlock(r))
            return FLOW_WAITS;
        return *lock_owner_of(l) ? FLOW_NEXT : UNLOCK_BUFFERED;
    case UNLOCK_WAL_MOVE:
        return flow_wait_if(wal_locks_hold_unlock(l));
    case UNLOCK_DELIVERY:
        held_locks_unlock(l);
        return FLOW_WAITS;
    case UNLOCK_BUFFERED: /* there is nothing to release */
        break;
    }
    buffer_unlock_nothing(r);
    return FLOW_WAITS;
}

static void loop_unlock(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_unlock);
}

static const struct flow unlock_flow = {"unlock", unlock_steps, loop_unlock};

void lock_call_unlock(struct lock_request *l)
{
    l->lock.op = COMMAND_UNLOCK;
    flow_start(&l->request, &unlock_flow, UNLOCK_KILLED);
}
