/* SPDX-License-Identifier: MIT */
/*
 * ops_lock.c - fcntl(2)'s locks and flock(2)'s.
 *
 *     asked -> [what the handle has pending is committed] -> LOCK is applied
 *           -> held: what the kernel has cached of the file goes, then the caller goes on
 *           -> not held: EAGAIN, or it waits until the file has fewer locks, and asks again
 *
 * Any signal ends a wait, as the kernel wants it (the call is restarted, or gives EINTR). One that
 * comes while LOCK is on its way changes nothing if the lock is granted: the caller has it, and
 * signal handlers run before it learns so.
 *
 * Who has a lock reads what was written under it before: LOCK is applied here behind all that, so
 * only copies have to go, those that descriptors look at (pins.h) and the kernel's pages.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/ops/ops.h"
#include "fuse/request/caller.h"
#include "fuse/request/request.h"

/* ---- Waiting ---- */

static void wait_for_others(struct request *r)
{
    r->next_held = r->mount->locks.waiting;
    r->mount->locks.waiting = r;
    r->wait = REQUEST_WAITS;
}

static void stop_waiting(struct request *r)
{
    struct request **at = &r->mount->locks.waiting;
    while (*at != r)
        at = &(*at)->next_held;
    *at = r->next_held;
    r->wait = REQUEST_RUNS;
}

static void give_up(struct request *r)
{
    held_locks_withdraw(r);
    held_locks_fail(r, false);
    request_reply(r, -EINTR);
}

void lock_interrupt(struct request *r)
{
    stop_waiting(r);
    give_up(r);
}

static void ask(struct request *r);

/* Takes those that wait for this file's locks off the list, the oldest first. */
static struct request *take_waiting(struct mount *m, uint64_t ino)
{
    struct request *taken = NULL;
    for (struct request **at = &m->locks.waiting; *at;) {
        struct request *r = *at;
        if (ino != STORE_ANY_INO && r->lock.ino != ino) {
            at = &r->next_held;
            continue;
        }
        *at = r->next_held;
        r->next_held = taken;
        taken = r;
    }
    return taken;
}

/*
 * Whether `r` is refused for certain while `first`, which asks before it, has or wants its lock. So
 * that each UNLOCK lets one of many equal requests ask, and not all of them.
 */
static bool is_in_vain(const struct request *r, const struct request *first)
{
    const struct command *a = &first->lock, *b = &r->lock;
    return a->ino == b->ino && (a->mode & b->mode & COMMAND_LOCK_EXCLUSIVE) &&
           (a->mode & COMMAND_LOCK_WHOLE) == (b->mode & COMMAND_LOCK_WHOLE) &&
           b->offset <= a->offset && a->size <= b->size && !held_locks_has_any(r);
}

/* `all`: one that has asked meanwhile has failed, so those behind it are to ask, too. */
static void resume(struct mount *m, uint64_t ino, bool all)
{
    struct request *first = NULL, *asking = NULL, **last = &asking, *next;
    for (struct request *r = take_waiting(m, ino); r; r = next) {
        next = r->next_held;
        if (!all && first && is_in_vain(r, first)) {
            wait_for_others(r);
            continue;
        }
        if (!first || first->lock.ino != r->lock.ino)
            first = r;
        r->wait = REQUEST_RUNS;
        r->next_held = NULL;
        *last = r;
        last = &r->next_held;
    }
    for (; asking; asking = next) {
        next = asking->next_held;
        ask(asking);
    }
}

void lock_resume(struct mount *m, uint64_t ino)
{
    resume(m, ino, false);
}

void mount_unlocked(struct mount *m, uint64_t ino)
{
    if (ino == STORE_ANY_INO)
        held_locks_replicate(m);
    lock_resume(m, ino);
}

/* ---- LOCK ---- */

/* The kernel waits for pages that are being read, by requests that the loop answers. */
static void forget_pages(uv_work_t *work)
{
    struct request *r = work->data;
    fuse_lowlevel_notify_inval_inode(r->mount->session, r->nodeid, 0, 0);
}

static void on_forgotten(uv_work_t *work, int status)
{
    (void)status;
    struct request *r = work->data;
    r->handle->inode->locked_version = r->attr.version;
    request_reply(r, 0);
}

static void read_anew(struct request *r, const struct store_attr *attr)
{
    struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    for (struct handle *h = LIST_FIRST(&inode->handles); h; h = LIST_NEXT(h, of_inode))
        pins_drop(&m->pins, &h->view);
    bool cached = inode->paged || m->notifier.caches_names;
    if (!cached || attr->ino == 0 || attr->version == inode->locked_version) {
        request_reply(r, 0);
        return;
    }
    r->attr = *attr;
    uv_queue_work(m->loop, &r->work, forget_pages, on_forgotten);
}

static void refused(struct request *r, const struct store_result *result)
{
    if (!(r->lock.mode & COMMAND_LOCK_WAITS)) {
        held_locks_fail(r, false);
        request_reply(r, -EAGAIN);
    } else if (r->interrupted || r->mount->locks.leaving) {
        give_up(r);
    } else if (result->replayed) {
        ask(r); /* the lock in its way may have gone since, unheard */
    } else {
        wait_for_others(r);
    }
}

/* fcntl(2) promises owners of such locks that they never see EDEADLK: they wait. */
static bool is_of_open_file(struct request *r)
{
    return (r->lock.mode & COMMAND_LOCK_WAITS) && caller_locks_open_file(r->caller);
}

static void fail(struct request *r, int status)
{
    struct mount *m = r->mount;
    uint64_t ino = r->lock.ino;
    m->running++;
    held_locks_fail(r, status == -ETIMEDOUT || status == -EINTR);
    request_reply(r, status);
    resume(m, ino, true);
    mount_ran(m);
}

static void answered(struct request *r, int status, const struct store_result *result)
{
    if (status == -EDEADLK && is_of_open_file(r))
        status = -EAGAIN;
    if (status == 0 && held_locks_grant(r, result->offset)) {
        read_anew(r, &result->attr);
    } else if (status == -EAGAIN && result) {
        refused(r, result);
    } else if (status == -EOWNERDEAD) {
        ask(r); /* it is the others of this node that have lost theirs, or this one has, too */
    } else {
        fail(r, status ? status : r->handle->lost ? -EIO : -EBADF);
    }
}

static void ask_all(struct request *r)
{
    int status;
    held_locks_expect(r);
    if (!held_locks_decide(r, &status))
        request_send(r, &r->lock, answered);
    else if (status == 0)
        request_reply(r, 0);
    else
        answered(r, status, &(struct store_result){0});
}

static void ask_unless_fenced(struct request *r)
{
    enum held_locks_unlock last = held_locks_last_unlock(r);
    if (r->mount->locks.leaving) {
        give_up(r);
    } else if (r->status < 0) {
        fail(r, -EIO);
    } else if (last == UNLOCK_FAILED) {
        fail(r, -EROFS);
    } else if (last == UNLOCK_SENT) {
        wait_for_others(r);
    } else {
        ask_all(r);
    }
}

static void ask(struct request *r)
{
    r->lease = held_locks_lease(&r->mount->locks);
    held_locks_fence(r, ask_unless_fenced);
}

static void begin(struct request *r)
{
    r->lock.ino = r->handle->inode->link.key;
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

static void find_lock(struct request *r)
{
    int status;
    struct store_lock found_here;
    const struct backend *backend = r->mount->backend;
    r->lock.ino = r->handle->inode->link.key;
    r->lock.session = backend->session(backend->ctx);
    r->found = (struct flock){.l_type = F_UNLCK};
    if (!held_locks_find(r, &status, &found_here)) {
        request_ask(r, find_query, request_reply_lock);
        return;
    }
    if (status == 0)
        show(r, &found_here);
    request_reply_lock(r);
}

/* ---- Requests ---- */

static struct request *new_request(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi)
{
    struct request *r = request_new(req, nodeid);
    r->handle = handle_of(fi);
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
    if (!deferred_hold_commit(r, begin))
        begin(r);
}

void op_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock)
{
    struct request *r = new_request(req, nodeid, fi);
    set_range(r, lock);
    if (r->handle->special)
        find_lock(r);
    else
        request_look(r, find_lock);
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
