/* SPDX-License-Identifier: MIT */
/*
 * ops_getlk.c - F_GETLK.
 *
 * F_GETLK through a descriptor that holds a lock also checks that lock. It fails with EIO if the
 * lock is lost or the node is stopping. Otherwise a quorum has heard this node during the call, so
 * the lock lease lasts at least from then. A check that finds nothing in the way does not wait for
 * the apply backlog (backend.h); any other result is taken only after an ordinary barrier.
 * A check never passes on a lapsed lease, but waits until that is resumed (lock/held_locks.h).
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/lock/command_delivery.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/node_only_locks.h"
#include "fuse/lock/wal_locks.h"
#include "fuse/ops/lock_call.h"
#include "fuse/ops/ops.h"
#include "fuse/writeback/dying_callers.h"

enum getlk_step {
    GETLK_BARRIER,
    GETLK_OWN_LOCK,
    GETLK_KILLED,
    GETLK_UNLOCKS,
    GETLK_QUERY,
    GETLK_ANSWER,
    GETLK_BACKLOG,
    GETLK_PROBE,
};

static const char *const getlk_steps[] = {
    [GETLK_BARRIER] = "barrier",       [GETLK_OWN_LOCK] = "own lock",
    [GETLK_KILLED] = "killed callers", [GETLK_UNLOCKS] = "earlier unlocks",
    [GETLK_QUERY] = "query",           [GETLK_ANSWER] = "answer",
    [GETLK_BACKLOG] = "apply backlog", [GETLK_PROBE] = "lease probe",
};

/* NULL: nothing is in the way, unless a local WAL lock is. */
static int show(struct lock_request *l, const struct store_lock *found)
{
    struct flock shown = {.l_type = F_UNLCK};
    if (!found && (wal_locks_find(l, &l->wal.found) || l->wal.has_found))
        found = &l->wal.found;
    if (found) {
        shown = (struct flock){
            .l_type = found->exclusive ? F_WRLCK : F_RDLCK,
            .l_whence = SEEK_SET,
            .l_start = (off_t)found->first,
            .l_len = found->last == INT64_MAX ? 0 : (off_t)(found->last - found->first + 1),
            /* A process elsewhere has no number here. */
            .l_pid = found->session == l->lock.session ? (pid_t)found->pid : 0};
    }
    request_reply_lock(&l->request, &shown);
    return FLOW_ENDED;
}

static void begin_check(struct lock_request *l)
{
    struct request *r = &l->request;
    const struct backend *backend = r->mount->backend;
    l->is_check = true;
    r->mount->locks->checked_us = clock_mono_us();
    for (const struct lock_owner *o = lock_first_owner(&r->handle->inode->lock); o; o = o->next)
        l->checks_flock = l->checks_flock || (o->whole && o->handle == r->handle);
    l->lock.lease = r->fencing.lease;
    l->lock.ino = r->handle->inode->link.key;
    l->lock.session = backend->session(backend->ctx);
    request_barrier(r, (struct backend_barrier){.need_quorum = true, .held_lock = &l->lock},
                    flow_resume);
}

static int find_query(const struct request *r, struct query_result *result)
{
    return backend_find_lock(r->mount->backend, &request_state(r, struct lock_request)->lock,
                             &result->lock);
}

static int find_lock(struct lock_request *l)
{
    struct request *r = &l->request;
    const struct backend *backend = r->mount->backend;
    struct store_lock found_here;
    int status;
    l->lock.ino = r->handle->inode->link.key;
    l->lock.session = backend->session(backend->ctx);
    /* It may move to the cluster after the query has read the store, and before the answer. */
    l->wal.has_found = wal_locks_find(l, &l->wal.found);
    if (node_only_locks_find(l, &status, &found_here))
        return show(l, status == 0 ? &found_here : NULL);
    if (r->barrier.skipped_backlog && backend->is_client)
        return show(l, NULL);
    request_ask(r, find_query, flow_resume);
    return FLOW_WAITS;
}

/* A snapshot may have skipped the END_LEASE, and with it mount_locks_changed(). */
static int take_answer(struct lock_request *l)
{
    struct request *r = &l->request;
    const bool found = r->status == 0;
    if (r->barrier.skipped_backlog && r->status != -ENOENT)
        return GETLK_BACKLOG;
    if (r->status == -ETIMEDOUT && l->lock.lease && !l->retried && lock_owner_through(r->handle)) {
        l->retried = true; /* the lease has lapsed */
        r->status = 0;
        return GETLK_PROBE;
    }
    if (r->status == -EOWNERDEAD) { /* only a command learns which locks are lost */
        r->status = 0;
        return l->lock.lease == held_locks_lease(r->mount->locks) ? GETLK_PROBE : GETLK_OWN_LOCK;
    }
    if (r->status == -ENOENT)
        r->status = 0;
    return show(l, found ? &r->result.lock : NULL);
}

static int run_getlk(struct request *r, int step)
{
    struct lock_request *l = lock_request_of(r);
    switch ((enum getlk_step)step) {
    case GETLK_BARRIER:
        if (handle_is_special(r->handle) || r->mount->backend->is_read_only)
            return FLOW_NEXT;
        if (fence_is_lost(&r->handle->fence))
            return flow_reply(r, -EIO);
        if (lock_owner_through(r->handle))
            begin_check(l);
        else
            request_look(r, flow_resume);
        return FLOW_WAITS;
    case GETLK_OWN_LOCK:
        flow_retry_at(r, GETLK_OWN_LOCK);
        if (!l->is_check)
            return FLOW_NEXT;
        l->lock.lease = held_locks_lease(r->mount->locks);
        return fence_is_lost(&r->handle->fence) || r->mount->locks->stopping ? flow_reply(r, -EIO)
                                                                             : FLOW_NEXT;
    case GETLK_KILLED:
        return flow_wait_if(dying_callers_hold_lock(r));
    case GETLK_UNLOCKS:
        return flow_wait_if(command_delivery_hold_test(r));
    case GETLK_QUERY:
        return find_lock(l);
    case GETLK_ANSWER:
        return take_answer(l);

    /* A check that has no clear answer waits, and is repeated. */
    case GETLK_BACKLOG:
        request_confirm(r, flow_retry);
        return FLOW_WAITS;
    case GETLK_PROBE:
        break;
    }
    held_locks_doubt(r->mount);
    request_park(r, &r->mount->locks->checks, flow_retry);
    return FLOW_WAITS;
}

static void loop_getlk(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_getlk);
}

static const struct flow getlk_flow = {"getlk", getlk_steps, loop_getlk};

void op_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock)
{
    debug_assert_thread("loop");
    flow_start(&lock_call_new(req, nodeid, fi, lock)->request, &getlk_flow, GETLK_BARRIER);
}
