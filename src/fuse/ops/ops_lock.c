/* SPDX-License-Identifier: MIT */
/*
 * ops_lock.c - fcntl(2) and flock(2) locks.
 *
 *     request -> [its deferred change is committed, its rewrite ends, mapped pages are written
 * back]
 *             -> the fence -> LOCK or AWAIT_LOCK is applied
 *             -> held: stale copies are invalidated, then the caller continues
 *             -> not held: EAGAIN, or it waits (lock_waiters.h) and retries
 *
 * Any signal ends a wait, as the kernel expects (the call is restarted, or fails with EINTR). A
 * signal that arrives while LOCK is in flight changes nothing if the lock is granted: the caller
 * holds it, and signal handlers run before the call returns.
 *
 * A holder reads everything that was written under the lock before. LOCK is applied here after
 * those writes, so only cached copies must be dropped: the pinned versions of the caller's process
 * (pins.h) and the kernel's pages.
 *
 * F_GETLK through a descriptor that holds a lock also *checks* that lock. It fails with EIO if the
 * lock is lost or the node is stopping. Otherwise a quorum has heard this node during the call, so
 * the lock lease lasts at least from then.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "base/clock.h"
#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_waiters.h"
#include "fuse/lock/mappings.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/propose.h"
#include "fuse/request/request.h"

/* ---- Waiting ---- */

static void fail(struct request *r, int status, bool unsure)
{
    struct mount *m = r->mount;
    uint64_t ino = r->lock.ino;
    m->running++;
    held_locks_fail(r, unsure);
    request_reply(r, status);
    lock_waiters_resume_rest(m, ino);
    mount_ran(m);
}

static void give_up(struct request *r, int status)
{
    held_locks_fail(r, false);
    request_reply(r, status);
}

static void interrupt(struct request *r)
{
    lock_waiters_remove(r);
    give_up(r, -EINTR);
}

static void ask(struct request *r);

static void wait_for_others(struct request *r, uint64_t place)
{
    r->then = ask;
    r->on_signal = interrupt;
    lock_waiters_add(r, place);
}

/* ---- LOCK ---- */

static void reply_granted(struct request *r)
{
    request_reply(r, 0);
}

/* The result has no lease and no attributes if this node has decided alone. */
static void granted(struct request *r, const struct store_result *result)
{
    struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    held_locks_grant(r, result->offset);
    inode->shared_memory = result->offset && result->attr.ino == 0;
    pins_drop(&m->pins, &r->handle->view);
    /* Without a thread id only the owner of a POSIX lock tells the process. */
    pins_drop_all_of(&m->pins,
                     (struct process){.thread = r->caller, .files = r->caller ? 0 : r->lock.owner});
    if (!r->caller && (r->lock.mode & COMMAND_LOCK_WHOLE))
        list_for_each_entry (struct handle, h, &inode->handles, of_inode)
            pins_drop(&m->pins, &h->view);
    mappings_refresh(r, &result->attr, reply_granted);
}

static void refused(struct request *r, const struct store_result *result)
{
    r->lock_wait.recorded = true;
    if (r->interrupted)
        give_up(r, -EINTR);
    else if (result->replayed || r->mount->locks.leaving)
        ask(r); /* its turn may have come since, unheard; or never will */
    else
        wait_for_others(r, result->status == LOCKS_QUEUED ? result->offset : 0);
}

static void answered(struct request *r, int status, const struct store_result *result)
{
    bool queues = r->lock.ticket != 0;
    bool waits = !queues && (r->lock.mode & COMMAND_LOCK_WAITS);
    /* fcntl(2) promises owners of open file description locks that they never see EDEADLK. */
    bool unchecked = status == -EDEADLK && caller_locks_open_file(r->caller);
    r->lock.mode &= ~(uint32_t)COMMAND_LOCK_OVERTAKES;
    if (status == 0) {
        granted(r, result);
    } else if (unchecked && queues) {
        r->lock.mode |= COMMAND_LOCK_UNCHECKED;
        ask(r);
    } else if (status == LOCKS_QUEUED || unchecked || (status == -EAGAIN && waits)) {
        refused(r, result);
    } else if (status == -EAGAIN) {
        give_up(r, status);
    } else if (status == -EOWNERDEAD) {
        ask(r); /* it is the others of this node that have lost theirs, or this one has, too */
    } else {
        fail(r, status, status == -ETIMEDOUT || status == -EINTR);
    }
}

static void ask_all(struct request *r)
{
    int status;
    struct mount *m = r->mount;
    held_locks_expect(r);
    if (held_locks_decide(r, &status)) {
        answered(r, status, &(struct store_result){0});
        return;
    }
    if ((r->lock.mode & COMMAND_LOCK_WAITS) && !r->lock.ticket &&
        held_locks_are_queued(m, r->lock.ino)) {
        r->lock.op = COMMAND_AWAIT_LOCK;
        r->lock.ticket = ++m->locks.ticket;
    }
    propose(r, &r->lock, answered);
}

static void ask_unless_fenced(struct request *r)
{
    if (!r->lock_wait.retried && held_locks_last_unlock(r) == UNLOCK_FAILED) {
        r->lock_wait.retried = true;
        held_locks_retry_unlock(r);
    }
    enum held_locks_unlock last = held_locks_last_unlock(r);
    if (r->mount->locks.leaving || (r->mount->locks.stopping && r->lock_wait.recorded))
        give_up(r, -ENOTCONN); /* without a signal, EINTR would reach the caller as ERESTARTSYS */
    else if (r->status < 0)
        fail(r, r->status, false);
    else if (last == UNLOCK_FAILED)
        fail(r, -EROFS, false);
    else if (last == UNLOCK_SENT)
        wait_for_others(r, 0);
    else
        ask_all(r);
}

static void ask(struct request *r)
{
    r->lease = held_locks_lease(&r->mount->locks);
    fence_check_request(r, ask_unless_fenced);
}

static void begin(struct request *r);

static void readmit(struct request *r)
{
    if (r->status < 0) {
        request_reply(r, r->status);
        return;
    }
    r->handle->fenced = false;
    begin(r);
}

static void begin(struct request *r)
{
    struct handle *handle = r->handle;
    /* Its process may have closed the lost descriptor since; but dirty pages stay stale. */
    if (handle->fenced && !handle->inode->paged && r->lock.op == COMMAND_LOCK) {
        fence_check_request(r, readmit);
        return;
    }
    if (deferred_hold_commit(r, begin))
        return;
    rewrite_end(handle);
    r->lock.ino = handle->inode->link.key;
    if (held_locks_has_any(r) && mappings_hold_release(r, begin))
        return;
    if (r->lock.op == COMMAND_UNLOCK)
        held_locks_unlock(r);
    else
        ask(r);
}

/* ---- GETLK ---- */

static void show(struct request *r, const struct store_lock *found)
{
    bool here = found->session == r->lock.session;
    r->found = (struct flock){
        .l_type = found->exclusive ? F_WRLCK : F_RDLCK,
        .l_whence = SEEK_SET,
        .l_start = (off_t)found->first,
        .l_len = found->last == INT64_MAX ? 0 : (off_t)(found->last - found->first + 1),
        .l_pid = here ? (pid_t)found->pid : 0}; /* a process elsewhere has no number here */
}

static int find_query(struct request *r)
{
    struct store_lock found;
    int status = store_find_lock(r->mount->store, &r->lock, &found);
    if (status == 0)
        show(r, &found);
    return status == -ENOENT ? 0 : status;
}

/* A snapshot may have skipped the END_LEASE, and with it mount_locks_changed(). */
static void reply_found(struct request *r)
{
    if (r->status == -EOWNERDEAD) {
        held_locks_end(r->mount, r->lock.lease);
        r->status = -EIO;
    }
    request_reply_lock(r);
}

static void find_lock(struct request *r)
{
    int status;
    struct store_lock found_here;
    const struct backend *backend = r->mount->backend;
    r->lock.ino = r->handle->inode->link.key;
    r->lock.session = backend->session(backend->ctx);
    r->found = (struct flock){.l_type = F_UNLCK};
    if (!held_locks_find(r, &status, &found_here)) {
        request_ask(r, find_query, reply_found);
        return;
    }
    if (status == 0)
        show(r, &found_here);
    request_reply_lock(r);
}

static void check_lock(struct request *r)
{
    if (r->handle->lost || r->mount->locks.stopping)
        request_reply(r, -EIO);
    else
        find_lock(r);
}

/* ---- Requests ---- */

static struct request *new_request(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi)
{
    struct request *r = request_new(req, nodeid);
    r->handle = handle_of(req, fi);
    r->fi = *fi;
    r->lock = (struct command){.op = COMMAND_LOCK, .owner = fi->lock_owner, .size = INT64_MAX};
    return r;
}

static void set_range(struct request *r, const struct flock *lock)
{
    r->lock.offset = (uint64_t)lock->l_start;
    r->lock.size = lock->l_len ? (uint64_t)(lock->l_start + lock->l_len - 1) : INT64_MAX;
    r->lock.pid = (uint32_t)lock->l_pid;
    r->lock.mode = lock->l_type == F_WRLCK ? COMMAND_LOCK_EXCLUSIVE : 0;
}

static void begin_lock(struct request *r, bool unlock, bool waits)
{
    if (unlock)
        r->lock.op = COMMAND_UNLOCK;
    else if (waits)
        r->lock.mode |= COMMAND_LOCK_WAITS;
    if (r->mount->suspension.lock_ticket)
        held_locks_resume_wait(r, r->mount->suspension.lock_ticket);
    begin(r);
}

void op_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock)
{
    struct request *r = new_request(req, nodeid, fi);
    set_range(r, lock);
    if (r->handle->special) {
        find_lock(r);
    } else if (r->handle->lost) {
        request_reply(r, -EIO);
    } else if (held_locks_through(r->handle)) {
        r->mount->locks.checked_us = clock_mono_us();
        r->lock.lease = r->lease;
        request_confirm(r, check_lock);
    } else {
        request_look(r, find_lock);
    }
}

void op_setlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock,
              int sleep)
{
    struct request *r = new_request(req, nodeid, fi);
    set_range(r, lock);
    begin_lock(r, lock->l_type == F_UNLCK, sleep);
}

void op_flock(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, int op)
{
    struct request *r = new_request(req, nodeid, fi);
    r->lock.mode = COMMAND_LOCK_WHOLE | (op & LOCK_EX ? COMMAND_LOCK_EXCLUSIVE : 0);
    r->lock.pid = (uint32_t)r->caller;
    begin_lock(r, op & LOCK_UN, !(op & LOCK_NB));
}
