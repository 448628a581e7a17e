/* SPDX-License-Identifier: MIT */
#include "fuse/lock/wal_locks.h"

#include <errno.h>

#include "base/memory.h"
#include "base/number.h"
#include "fuse/file/handle.h"
#include "fuse/file/propose.h"
#include "fuse/lock/command_delivery.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_waiters.h"
#include "fuse/lock/wal_sets.h"

void wal_locks_each(struct mount *m, wal_lock_fn *each, void *ctx)
{
    map_for_each (link, &m->files->inodes) {
        const struct inode *inode = map_entry(link, struct inode, link);
        for (const struct lock_owner *o = inode->lock.owners; o; o = o->next) {
            for (uint64_t byte = WAL_FIRST_BYTE; byte <= WAL_LAST_BYTE; byte++) {
                if (!(wal_set_local(o) & wal_set_of_byte(byte)))
                    continue;
                const struct store_lock lock = wal_sets_describe(o, byte);
                each(ctx, link->key, &lock);
                byte = lock.last;
            }
        }
    }
}

/* ---- A local grant ---- */

bool wal_locks_are_local(const struct lock_request *l)
{
    const struct lock_owner *own = *lock_owner_of(l);
    if (!own || !own->wal.has_claim || !wal_set_is_all_of(&l->lock))
        return false;
    for (const struct lock_owner *o = l->request.handle->inode->lock.owners; o; o = o->next)
        if (wal_set_in_cluster(o) & wal_set_of_lock(&l->lock))
            return false;
    return true;
}

bool wal_locks_find(const struct lock_request *l, struct store_lock *found)
{
    const bool exclusive = l->lock.mode & COMMAND_LOCK_EXCLUSIVE;
    const uint8_t wanted = wal_set_of_lock(&l->lock);
    for (const struct lock_owner *o = l->request.handle->inode->lock.owners; o; o = o->next) {
        const uint8_t conflicts = wanted & (exclusive ? wal_set_local(o) : o->wal.exclusive);
        if (conflicts && o->owner != l->lock.owner) {
            *found = wal_sets_describe(o, wal_set_first_byte(conflicts));
            found->session = l->lock.session;
            return true;
        }
    }
    return false;
}

/* After a refusal, submit.c has called held_locks_note_refusal(). */
static void on_probed(struct request *r, int status, const struct store_result *result)
{
    (void)result;
    struct lock_request *l = lock_request_of(r);
    struct held_locks *locks = r->mount->locks;
    if (status == 0) {
        l->wal.step = WAL_STEP_PROBED;
        raise_to(&locks->settled_changes, l->wal.unknown_changes);
    }
    if (status == 0 || status == -EOWNERDEAD)
        flow_retry(r);
    else
        request_reply(r, status);
}

static void probe(struct lock_request *l)
{
    struct request *r = &l->request;
    const struct command nothing = {.op = COMMAND_UNLOCK, .mode = COMMAND_LOCK_BY_FILE};
    struct submit_options options = propose_options(r);
    options.origin.locks = true;
    options.passed_fence = true;
    l->wal.unknown_changes = r->mount->files->unknown_changes;
    propose_with(r, &nothing, &options, on_probed);
}

static void refuse_without_quorum(struct request *r)
{
    request_reply(r, -EROFS);
}

static void await_barrier(struct lock_request *l)
{
    const struct backend_barrier barrier = {
        .need_quorum = true, .need_revealed = true, .takes_read_lease = true};
    l->wal.step = WAL_STEP_BARRIER;
    l->request.unreached = refuse_without_quorum;
    request_barrier(&l->request, barrier, flow_retry);
}

bool wal_locks_hold_grant(struct lock_request *l)
{
    const struct held_locks *locks = l->request.mount->locks;
    if (locks->settled_changes < l->request.mount->files->unknown_changes ||
        (locks->in_doubt && l->wal.step != WAL_STEP_PROBED))
        probe(l);
    else if (l->wal.step == WAL_STEP_NONE)
        await_barrier(l);
    else
        return false;
    return true;
}

void wal_locks_grant(struct lock_request *l)
{
    struct lock_owner *o = *lock_owner_of(l);
    const uint8_t bits = wal_set_of_lock(&l->lock);
    assert(!l->expected && o->wal.has_claim);
    wal_sets_clear_local(o, bits);
    if (l->lock.mode & COMMAND_LOCK_EXCLUSIVE)
        o->wal.exclusive |= bits;
    else
        o->wal.shared |= bits;
    o->wal.pid = l->lock.pid;
    byte_ranges_add(&o->bytes, (struct range){l->lock.offset, l->lock.size});
    l->request.handle->lock.locker_session = o->holders.session;
    lock_owner_set_handle(o, l->request.handle);
    lock_owner_check(l->request.mount, o);
    l->request.mount->requests->op_stats.wal_locks++;
}

/* ---- A request to the cluster ---- */

uint32_t wal_locks_claim_mode(const struct lock_request *l)
{
    const bool is_of_sqlite = l->lock.offset >= WAL_FIRST_BYTE && l->lock.size <= WAL_USERS_BYTE;
    return is_of_sqlite ? COMMAND_LOCK_CLAIMS : 0;
}

/* Another thread's UNLOCK that has not landed may end the claim. The next lock asks again. */
void wal_locks_note_grant(const struct lock_request *l, const struct store_result *result)
{
    if (result->output && !result->replayed && command_delivery_last_unlock(l) == UNLOCK_LANDED)
        lock_owner_set_claim(l->request.mount, *lock_owner_of(l), true);
}

/* With 0 to ask again, or an error. */
typedef void wal_moved_fn(struct lock_request *l, int status);

/* A LOCK on behalf of a local lock's owner, which counts it as a request of its own. */
struct move {
    struct lock_request *request; /* that needs it */
    struct command lock;
    wal_moved_fn *done;
};

/* The owner may have unlocked the byte meanwhile, with an UNLOCK that has overtaken the LOCK. */
static void end_move(const struct move *move, int status, bool may_have_landed)
{
    struct inode *inode = move->request->request.handle->inode;
    struct lock_owner **at = lock_owner_find(inode, move->lock.owner, false), *o = *at;
    const uint8_t bit = wal_set_of_lock(&move->lock);
    struct command unlock = move->lock;
    unlock.op = COMMAND_UNLOCK;
    unlock.lease = 0;
    const bool is_released = !(wal_set_local(o) & bit);
    o->wal.moving &= (uint8_t)~bit;
    if (status == 0)
        wal_sets_clear_local(o, bit);
    else if (may_have_landed && !is_released)
        o->unsure = true;
    held_locks_end_request(inode, at);
    if (may_have_landed && is_released)
        command_delivery_send(inode->mount, &unlock);
}

static void on_moved(void *ctx, int status, const struct store_result *result)
{
    const struct move move = *(struct move *)ctx;
    struct mount *m = move.request->request.mount;
    memory_free(ctx);
    end_move(&move, status, result ? status == 0 || result->replayed : status != -EROFS);
    waiters_resume(&m->locks->tests, 0);
    lock_waiters_resume(m, move.lock.ino);
    move.done(move.request, result && result->status == -EOWNERDEAD ? 0 : status);
}

static void begin_move(struct lock_request *l, struct lock_owner *o, uint64_t byte,
                       wal_moved_fn *done)
{
    struct mount *m = l->request.mount;
    const uint32_t mode = o->wal.exclusive & wal_set_of_byte(byte) ? COMMAND_LOCK_EXCLUSIVE : 0;
    struct move *move = memory_alloc(sizeof(*move));
    *move = (struct move){.request = l,
                          .lock = {.op = COMMAND_LOCK,
                                   .mode = mode | COMMAND_LOCK_BY_FILE,
                                   .ino = l->lock.ino,
                                   .owner = o->owner,
                                   .offset = byte,
                                   .size = byte,
                                   .pid = o->wal.pid,
                                   .lease = held_locks_lease(m->locks)},
                          .done = done};
    wal_sets_expect(o, &move->lock);
    o->asking++;
    o->wal.moving |= wal_set_of_byte(byte);
    submit(m, &move->lock, on_moved, move, NULL);
}

bool wal_locks_are_moving(const struct lock_request *l)
{
    for (const struct lock_owner *o = l->request.handle->inode->lock.owners; o; o = o->next)
        if (o->wal.moving & wal_set_of_lock(&l->lock))
            return true;
    return false;
}

static void on_moved_for_lock(struct lock_request *l, int status)
{
    flow_resume_changed(&l->request, status, NULL);
}

bool wal_locks_move(struct lock_request *l)
{
    const uint8_t wanted = wal_set_of_lock(&l->lock);
    for (struct lock_owner *o = l->request.handle->inode->lock.owners; o; o = o->next) {
        if (wal_set_local(o) & wanted) {
            begin_move(l, o, wal_set_first_byte(wal_set_local(o) & wanted), on_moved_for_lock);
            return true;
        }
    }
    return false;
}

/* ---- Unlocking ---- */

bool wal_locks_unlock_follows_changes(const struct lock_request *l)
{
    const struct lock_owner *o = *lock_owner_of(l);
    return o && wal_sets_unlock_is_local(o, &l->lock) && deferred_next(l->request.mount, NULL);
}

static void on_moved_for_unlock(struct lock_request *l, int status)
{
    if (status == 0)
        flow_retry(&l->request);
    else
        request_reply(&l->request, status == -EAGAIN ? -ENOLCK : status);
}

bool wal_locks_hold_unlock(struct lock_request *l)
{
    struct mount *m = l->request.mount;
    struct lock_owner *o = *lock_owner_of(l);
    const uint8_t kept = wal_set_local(o) & (uint8_t)~wal_set_of_lock(&l->lock);
    if (!kept || !wal_users_byte_is_in(l->lock.offset, l->lock.size))
        return false;
    lock_owner_set_claim(m, o, false); /* so its other threads add no local lock */
    if (kept & o->wal.moving)
        request_park(&l->request, &m->locks->tests, flow_retry);
    else
        begin_move(l, o, wal_set_first_byte(kept), on_moved_for_unlock);
    return true;
}
