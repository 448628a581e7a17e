/* SPDX-License-Identifier: MIT */
#include "fuse/lock/held_locks.h"

#include <assert.h>
#include <errno.h>

#include "base/level.h"
#include "base/memory.h"
#include "base/report.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"
#include "fuse/file/submit.h"
#include "fuse/lock/interrupted_waits.h"
#include "fuse/lock/lock_waiters.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"
#include "store/locks/local_locks.h"

/* UNLOCK, CANCEL_WAIT, END_LEASE, or LOCK for what this node's table has: sent until it lands. */
struct delivery {
    struct list_link link; /* in held_locks.sent */
    struct mount *mount;
    struct command command;
    struct timer again;
    bool failed;          /* its last try did not get through */
    uint32_t lost_leases; /* of the mount when it was begun */
    uint64_t since_us;    /* of the request that began it */
    struct request *request;

    /* An UNLOCK follows the deferred changes of its holders (holders.h). */
    bool is_marking;
    struct deferred_horizon horizon;
    struct waiter behind_deferred;
};

void held_locks_init(struct held_locks *locks)
{
    list_init(&locks->waiting);
    list_init(&locks->sent);
    list_init(&locks->tests);
    map_init(&locks->interrupted);
}

/* ---- Owners ---- */

static struct lock_owner **find(struct inode *inode, uint64_t owner, bool whole)
{
    struct lock_owner **at = &inode->locks;
    while (*at && ((*at)->owner != owner || (*at)->whole != whole))
        at = &(*at)->next;
    return at;
}

static struct lock_owner **find_of(const struct lock_request *l)
{
    return find(l->request.handle->inode, l->lock.owner, l->lock.mode & COMMAND_LOCK_WHOLE);
}

static bool holds(const struct lock_owner *o)
{
    return o->replicated || o->local;
}

static void check_owner(const struct mount *m, const struct lock_owner *o)
{
    assert(o->asking || holds(o) || o->unsure); /* or it would have been removed */
    assert(!holds(o) || o->handle);
    assert(!o->replicating || o->local);
    assert(!o->replicated || m->locks.holders > 0);
    assert(!o->local || m->locks.local);
}

static void set_handle(struct lock_owner *o, struct handle *handle)
{
    struct handle *before = o->handle;
    o->handle = handle;
    if (before && before != handle)
        fence_record(before);
    if (handle)
        fence_record(handle);
}

/* The owner holds nothing any more. Its entry stays while one of its threads asks for a lock. */
static void clear_owner(struct mount *m, struct lock_owner **at)
{
    struct lock_owner *o = *at;
    assert(m->locks.holders >= o->replicated);
    m->locks.holders -= o->replicated;
    o->replicated = o->local = o->replicating = o->unsure = false;
    ranges_clear(&o->bytes);
    set_handle(o, NULL);
    if (o->asking == 0) {
        *at = o->next;
        memory_free(o);
    }
}

static void set_replicated(struct mount *m, struct lock_owner *o, uint64_t lease)
{
    m->locks.holders += !o->replicated;
    o->replicated = true;
    m->locks.lease = lease;
}

/* UNLOCK for all that the owner has of the inode. */
static struct command unlock_all(const struct inode *inode, const struct lock_owner *o)
{
    return (struct command){.op = COMMAND_UNLOCK,
                            .mode = o->whole ? COMMAND_LOCK_WHOLE : 0,
                            .ino = inode->link.key,
                            .owner = o->owner,
                            .size = INT64_MAX};
}

/* ---- This node's table ---- */

static bool is_decided_here(const struct mount *m, uint64_t ino)
{
    return nodeid_is_own(ino) || m->backend->is_read_only || store_level(m->store) < LEVEL_LOCKS;
}

bool held_locks_are_queued(const struct mount *m, uint64_t ino)
{
    return !is_decided_here(m, ino) && store_level(m->store) >= LEVEL_LOCK_QUEUES;
}

static struct local_locks *open_table(struct mount *m)
{
    if (!m->locks.local)
        m->locks.local = local_locks_open();
    return m->locks.local;
}

static int apply_here(struct mount *m, const struct command *command, bool *fewer)
{
    return local_locks_apply(open_table(m), command, fewer);
}

bool held_locks_decide(struct lock_request *l, int *status)
{
    bool fewer;
    struct store_lock other;
    struct mount *m = l->request.mount;
    if (is_decided_here(m, l->lock.ino)) {
        *status = apply_here(m, &l->lock, &fewer);
        if (fewer)
            lock_waiters_resume(m, l->lock.ino);
        return true;
    }
    *status = -EAGAIN;
    return m->locks.local && local_locks_find(m->locks.local, &l->lock, &other);
}

bool held_locks_find(const struct lock_request *l, int *status, struct store_lock *found)
{
    struct mount *m = l->request.mount;
    bool any = m->locks.local && local_locks_find(m->locks.local, &l->lock, found);
    *status = any ? 0 : -ENOENT;
    found->session = l->lock.session;
    return any || is_decided_here(m, l->lock.ino);
}

/* ---- Sending until it lands ---- */

static void send_again(struct delivery *d);

static void free_delivery(struct delivery *d)
{
    list_remove(&d->link);
    timer_stop(&d->again);
    waiter_remove(&d->behind_deferred);
    memory_free(d);
}

/* Whether the table still has just what the cluster is asked for. */
static bool is_held_here(const struct delivery *d)
{
    struct command held = d->command;
    return local_locks_last(d->mount->locks.local, &held) && held.offset == d->command.offset &&
           held.size == d->command.size;
}

static bool is_needless(const struct delivery *d)
{
    const struct held_locks *locks = &d->mount->locks;
    bool lease_ended = locks->lost_leases != d->lost_leases; /* and took the locks along */
    return locks->leaving || (d->command.op == COMMAND_UNLOCK && lease_ended) ||
           (d->command.op == COMMAND_LOCK && !is_held_here(d));
}

/* If its owner is gone, UNLOCK is on its way after it. */
static void move_to_cluster(struct mount *m, const struct command *lock, uint64_t lease)
{
    bool fewer;
    struct command unlock = *lock;
    unlock.op = COMMAND_UNLOCK;
    apply_here(m, &unlock, &fewer);
    struct inode *inode = inode_find(m, lock->ino);
    struct lock_owner *o =
        inode ? *find(inode, lock->owner, lock->mode & COMMAND_LOCK_WHOLE) : NULL;
    if (o && o->handle)
        set_replicated(m, o, lease);
}

static void on_delivered(void *ctx, int status, const struct store_result *result)
{
    struct delivery *d = ctx;
    struct mount *m = d->mount;
    uint64_t ino = d->command.op == COMMAND_END_LEASE ? STORE_ANY_INO : d->command.ino;
    struct request *r = d->request;
    d->request = NULL;
    d->failed = !result;
    if (result && status == 0 && d->command.op == COMMAND_LOCK)
        move_to_cluster(m, &d->command, result->offset);
    if (result || is_needless(d))
        free_delivery(d);
    else
        timer_start(&m->timers, &d->again, TIMER_1_S);
    if (r)
        request_reply(r, result ? status : 0);
    waiters_resume(&m->locks.tests, 0);
    lock_waiters_resume(m, ino);
}

static void on_again(struct timer *timer)
{
    struct delivery *d = map_entry(timer, struct delivery, again);
    struct mount *m = d->mount;
    if (!is_needless(d)) {
        send_again(d);
        return;
    }
    free_delivery(d);
    waiters_resume(&m->locks.tests, 0);
    lock_waiters_resume(m, STORE_ANY_INO);
}

static void send_again(struct delivery *d)
{
    if (d->mount->suspension.done)
        return; /* the successor sends it */
    d->failed = false;
    if (d->command.op != COMMAND_UNLOCK ||
        !deferred_await_all(d->mount, d->horizon, &d->behind_deferred))
        submit(d->mount, &d->command, on_delivered, d);
}

/* Unlocking works on full disks. */
static void on_deferred_settled(struct waiter *waiter, int status)
{
    struct delivery *d = map_entry(waiter, struct delivery, behind_deferred);
    if (status == -ENOSPC)
        submit(d->mount, &d->command, on_delivered, d);
    else if (status < 0)
        on_delivered(d, status, NULL);
    else
        send_again(d);
}

static struct delivery *new_delivery(struct mount *m, const struct command *command,
                                     struct request *r)
{
    struct delivery *d = memory_zalloc(sizeof(*d));
    d->mount = m;
    d->command = *command;
    d->again.expired = on_again;
    d->lost_leases = m->locks.lost_leases;
    d->since_us = m->op_stats.woken_us;
    d->request = r;
    d->horizon = deferred_horizon(m);
    d->behind_deferred.resume = on_deferred_settled;
    list_push_back(&m->locks.sent, &d->link);
    return d;
}

static void deliver(struct mount *m, const struct command *command)
{
    send_again(new_delivery(m, command, NULL));
}

static void on_marked(void *ctx)
{
    struct delivery *d = ctx;
    d->is_marking = false;
    send_again(d);
}

/* `o` is the owner as it was until now, or NULL for a waiter. `r` waits for it, or is NULL. */
static void unlock(struct mount *m, const struct command *command, const struct lock_owner *o,
                   struct request *r)
{
    bool fewer = false;
    uint64_t ino = command->ino; /* the command may be the request's, and go with its reply */
    int status = m->locks.local ? apply_here(m, command, &fewer) : 0;
    if (!is_decided_here(m, command->ino)) {
        struct delivery *d = new_delivery(m, command, r);
        d->is_marking = o && holds(o);
        if (d->is_marking)
            holders_mark_changes(&o->holders, o->handle, o->whole, on_marked, d);
        else
            send_again(d);
        return;
    }
    if (r)
        request_reply(r, status);
    if (fewer)
        lock_waiters_resume(m, ino);
}

/* All that the owner holds of the inode, or may hold. */
static void give_up(struct mount *m, struct inode *inode, struct lock_owner **at, struct request *r)
{
    const struct lock_owner was = **at;
    struct command all = unlock_all(inode, *at);
    check_owner(m, *at);
    clear_owner(m, at);
    unlock(m, &all, &was, r);
}

/* ---- Locking ---- */

/*
 * Whether this command, should it land late, could end a lock that is taken now. Nor may a lock
 * overtake an UNLOCK that waits here: it would be refused although close(2) has returned.
 */
static bool could_end(const struct delivery *d, const struct command *lock)
{
    const struct command *c = &d->command;
    return c->op == COMMAND_END_LEASE || (c->op != COMMAND_CANCEL_WAIT && c->ino == lock->ino &&
                                          (c->owner == lock->owner || d->is_marking ||
                                           list_is_linked(&d->behind_deferred.link)) &&
                                          !(c->mode & COMMAND_LOCK_WAITS));
}

enum held_locks_unlock held_locks_last_unlock(const struct lock_request *l)
{
    enum held_locks_unlock last = UNLOCK_LANDED;
    list_for_each (link, &l->request.mount->locks.sent) {
        const struct delivery *d = list_entry(link, struct delivery, link);
        if (!could_end(d, &l->lock))
            continue;
        if (d->failed)
            return UNLOCK_FAILED;
        last = UNLOCK_SENT;
    }
    return last;
}

void held_locks_retry_unlock(const struct lock_request *l)
{
    list_for_each (link, &l->request.mount->locks.sent) {
        struct delivery *d = list_entry(link, struct delivery, link);
        if (d->failed && could_end(d, &l->lock)) {
            d->failed = false;
            timer_start(&l->request.mount->timers, &d->again, TIMER_NOW);
        }
    }
}

bool held_locks_hold_test(struct request *r, void (*again)(struct request *r))
{
    list_for_each_entry (const struct delivery, d, &r->mount->locks.sent, link) {
        const struct command *c = &d->command;
        if (c->op == COMMAND_UNLOCK && c->ino == r->handle->inode->link.key && !d->request &&
            !d->failed && d->since_us <= r->since_us) {
            request_park(r, &r->mount->locks.tests, again);
            return true;
        }
    }
    return false;
}

bool held_locks_has_any(const struct lock_request *l)
{
    const struct lock_owner *o = *find_of(l);
    return o && holds(o);
}

bool held_locks_through(const struct handle *handle)
{
    const struct lock_owner *o = handle->inode->locks;
    while (o && !(o->handle == handle && o->replicated))
        o = o->next;
    return o != NULL;
}

bool held_locks_any_through(const struct handle *handle)
{
    const struct lock_owner *o = handle->inode->locks;
    while (o && !(o->handle == handle && holds(o)))
        o = o->next;
    return o != NULL;
}

void held_locks_expect(struct lock_request *l)
{
    struct lock_owner **at = find_of(l);
    if (!*at) {
        *at = memory_zalloc(sizeof(**at));
        (*at)->owner = l->lock.owner;
        (*at)->whole = l->lock.mode & COMMAND_LOCK_WHOLE;
    }
    (*at)->asking += !l->expected;
    l->expected = true;
    check_owner(l->request.mount, *at);
}

void held_locks_grant(struct lock_request *l, uint64_t lease)
{
    struct lock_owner *o = *find_of(l);
    assert(l->expected && o->asking > 0);
    o->asking--;
    if (!holds(o))
        o->holders = holders_begin(l->request.mount, l->request.caller);
    ranges_add(&o->bytes, (struct range){l->lock.offset, l->lock.size});
    if (lease)
        set_replicated(l->request.mount, o, lease);
    else
        o->local = true;
    set_handle(o, l->request.handle);
    check_owner(l->request.mount, o);
}

static void cancel_wait(struct lock_request *l)
{
    struct command cancel = l->lock;
    cancel.op = l->lock.ticket ? COMMAND_CANCEL_WAIT : COMMAND_UNLOCK;
    if (l->lock.ticket)
        deliver(l->request.mount, &cancel);
    else if (!(l->lock.mode & COMMAND_LOCK_WHOLE))
        unlock(l->request.mount, &cancel, NULL, NULL);
}

void held_locks_fail(struct lock_request *l, bool unsure)
{
    if (!l->expected)
        return;
    if ((l->lock.mode & COMMAND_LOCK_WAITS) && (unsure || l->recorded))
        cancel_wait(l);
    struct lock_owner **at = find_of(l), *o = *at;
    assert(o->asking > 0);
    o->asking--;
    o->unsure = o->unsure || unsure;
    if (unsure && !o->handle)
        o->handle = l->request.handle;
    if (o->asking || holds(o))
        return; /* what it holds besides stays */
    if (o->unsure)
        give_up(l->request.mount, l->request.handle->inode, at, NULL);
    else
        clear_owner(l->request.mount, at);
}

static void replicate(struct mount *m, const struct inode *inode, struct lock_owner *o)
{
    struct command lock = unlock_all(inode, o);
    o->replicating = true;
    for (bool more = true; more && local_locks_last(m->locks.local, &lock);) {
        deliver(m, &lock);
        more = lock.offset > 0;
        lock.size = lock.offset - 1;
    }
}

void held_locks_replicate(struct mount *m)
{
    if (!m->locks.local || store_level(m->store) < LEVEL_LOCKS)
        return;
    list_for_each_entry (struct handle, h, &m->handles, of_mount) {
        bool shared = !is_decided_here(m, h->inode->link.key);
        for (struct lock_owner *o = shared ? h->inode->locks : NULL; o; o = o->next)
            if (o->local && !o->replicating)
                replicate(m, h->inode, o);
    }
}

/* ---- Unlocking ---- */

void held_locks_mark_changes(struct lock_request *l, void (*done)(void *ctx))
{
    struct lock_owner *o = *find_of(l);
    holders_note_releaser(&o->holders, l->request.caller);
    holders_mark_changes(&o->holders, o->handle, o->whole, done, l);
}

void held_locks_unlock(struct lock_request *l)
{
    struct lock_owner **at = find_of(l);
    bool all = l->lock.offset == 0 && l->lock.size == INT64_MAX;
    if (!*at) {
        request_reply(&l->request, 0);
        return;
    }
    holders_note_releaser(&(*at)->holders, l->request.caller);
    /* An owner that holds nothing has nothing to lose, and must not be fenced. */
    ranges_remove(&(*at)->bytes, (struct range){l->lock.offset, l->lock.size});
    if (all || (ranges_are_empty(&(*at)->bytes) && !(*at)->asking))
        give_up(l->request.mount, l->request.handle->inode, at, &l->request);
    else
        unlock(l->request.mount, &l->lock, *at, &l->request);
}

bool held_locks_flush(struct request *r)
{
    struct lock_owner **at = find(r->handle->inode, r->fi.lock_owner, false);
    for (struct lock_owner *o = r->handle->inode->locks; o; o = o->next)
        if (o == *at || o->handle == r->handle)
            holders_note_releaser(&o->holders, r->caller);
    if (!*at)
        return false;
    give_up(r->mount, r->handle->inode, at, r);
    return true;
}

void held_locks_release(struct handle *handle)
{
    struct lock_owner **at = &handle->inode->locks;
    while (*at) {
        if ((*at)->handle != handle) {
            at = &(*at)->next;
            continue;
        }
        give_up(handle->mount, handle->inode, at, NULL);
        at = &handle->inode->locks; /* waiters may have changed the list */
    }
    fence_release(handle);
}

/* ---- Losing them ---- */

static void lose(struct mount *m, struct inode *inode)
{
    bool fewer;
    struct lock_owner **at = &inode->locks;
    while (*at) {
        struct lock_owner *o = *at;
        if (!o->replicated) {
            at = &o->next;
            continue;
        }
        fence_lose(o->handle);
        struct command all = unlock_all(inode, o);
        if (o->local)
            apply_here(m, &all, &fewer);
        clear_owner(m, at);
    }
}

void held_locks_end(struct mount *m, uint64_t lease)
{
    if (lease == 0 || m->locks.lease != lease)
        return;
    uint32_t owners = m->locks.holders;
    list_for_each_entry (struct handle, h, &m->handles, of_mount)
        lose(m, h->inode);
    assert(m->locks.holders == 0);
    m->locks.lease = 0;
    m->locks.lost_leases++;
    if (owners) {
        report_warn("lock lease ended after a partition or pause: %u holders have lost their "
                    "locks, and get EIO until they close the locked files",
                    owners);
        fence_survey(m);
    }
    lock_waiters_resume(m, STORE_ANY_INO);
}

static void end_lease(struct mount *m)
{
    const struct backend *backend = m->backend;
    struct command end = {
        .op = COMMAND_END_LEASE, .owner = backend->session(backend->ctx), .ended = m->locks.lease};
    if (held_locks_lease(&m->locks))
        deliver(m, &end);
}

void mount_doubt_lease(struct mount *m)
{
    end_lease(m);
    held_locks_end(m, held_locks_lease(&m->locks));
}

void mount_locks_changed(struct mount *m, const struct store_result *result)
{
    const struct backend *backend = m->backend;
    if (result->ended_session && result->ended_session == backend->session(backend->ctx)) {
        held_locks_end(m, result->ended_lease);
        lock_waiters_resume_all(m); /* their places are gone */
    }
    if (result->unlocked == STORE_ANY_INO)
        held_locks_replicate(m);
    if (result->unlocked)
        lock_waiters_resume(m, result->unlocked);
    if (result->turns.ino)
        lock_waiters_turns(m, &result->turns);
}

void mount_locks_unknown(struct mount *m)
{
    held_locks_replicate(m);
    lock_waiters_resume_all(m);
}

void held_locks_leave(struct mount *m)
{
    m->locks.leaving = true;
    lock_waiters_resume_all(m);
}

void held_locks_end_all(struct mount *m)
{
    end_lease(m);
    m->locks.lease = 0;
}

void held_locks_free(struct mount *m)
{
    list_for_each_entry (struct handle, h, &m->handles, of_mount)
        while (h->inode->locks)
            clear_owner(m, &h->inode->locks);
    list_for_each (link, &m->locks.sent)
        free_delivery(list_entry(link, struct delivery, link));
    interrupted_waits_free(m);
    local_locks_close(m->locks.local);
}

/* ---- A restart in place ---- */

void held_locks_suspend_wait(struct lock_request *l)
{
    lock_waiters_remove(l);
    if (!l->expected)
        return;
    struct lock_owner **at = find_of(l), *o = *at;
    if (--o->asking == 0 && !o->handle)
        clear_owner(l->request.mount, at);
}

void held_locks_resume_wait(struct lock_request *l, uint64_t ticket)
{
    l->lock.op = COMMAND_AWAIT_LOCK;
    l->lock.ino = l->request.handle->inode->link.key;
    l->lock.ticket = ticket;
    l->recorded = true;
    held_locks_expect(l);
}

static void save_command(const struct command *c, struct handover *h)
{
    const struct handover_lock_command record = {.op = c->op,
                                                 .mode = c->mode,
                                                 .ino = c->ino,
                                                 .owner = c->owner,
                                                 .offset = c->offset,
                                                 .size = c->size,
                                                 .pid = c->pid,
                                                 .ticket = c->ticket,
                                                 .ended = c->ended};
    handover_add(h, HANDOVER_LOCK_COMMAND, record);
}

static void save_owner(struct mount *m, const struct lock_owner *o, struct handover *h)
{
    const struct handover_lock_owner record = {.handle = o->handle->id.key,
                                               .owner = o->owner,
                                               .whole = o->whole,
                                               .replicated = o->replicated,
                                               .local = o->local,
                                               .unsure = o->unsure,
                                               .since_handle = o->holders.since_handle,
                                               .since_us = o->holders.since_us,
                                               .locker = (uint32_t)o->holders.locker,
                                               .session = (uint32_t)o->holders.session,
                                               .releaser = (uint32_t)o->holders.releaser};
    struct command lock = unlock_all(o->handle->inode, o);
    handover_add(h, HANDOVER_LOCK_OWNER, record);
    handover_add_data(h, o->bytes.items.data, o->bytes.items.bytes);
    for (bool more = o->local; more && local_locks_last(m->locks.local, &lock);) {
        save_command(&lock, h);
        more = lock.offset > 0;
        lock.size = lock.offset - 1;
    }
}

/* A LOCK that replicates this node's table is not saved: the successor begins that afresh. */
void held_locks_save(struct mount *m, struct handover *h)
{
    map_for_each (link, &m->inodes)
        for (const struct lock_owner *o = map_entry(link, struct inode, link)->locks; o;
             o = o->next)
            save_owner(m, o, h);
    list_for_each (link, &m->locks.sent) {
        const struct delivery *d = list_entry(link, struct delivery, link);
        if (d->command.op != COMMAND_LOCK && !is_needless(d))
            save_command(&d->command, h);
    }
}

static void restore_owner(struct mount *m, const struct handover_lock_owner *record,
                          const struct handover_cursor *ranges)
{
    struct handle *handle = handle_find(m, record->handle);
    const struct holders holders = {.since_handle = record->since_handle,
                                    .since_us = record->since_us,
                                    .locker = (pid_t)record->locker,
                                    .session = (pid_t)record->session,
                                    .releaser = (pid_t)record->releaser};
    struct lock_owner *o = memory_alloc(sizeof(*o));
    *o = (struct lock_owner){.next = handle->inode->locks,
                             .handle = handle,
                             .owner = record->owner,
                             .holders = holders,
                             .unsure = record->unsure,
                             .whole = record->whole,
                             .replicated = record->replicated,
                             .local = record->local};
    array_append(&o->bytes.items, ranges->data, ranges->data_bytes);
    if (ranges_are_empty(&o->bytes)) /* releases before 0.4.0 do not say */
        ranges_add(&o->bytes, (struct range){0, INT64_MAX});
    handle->inode->locks = o;
    m->locks.holders += o->replicated;
    if (o->local)
        open_table(m); /* it may have unlocked all its ranges, so that no LOCK follows */
    check_owner(m, o);
}

/* The holders of a lock whose UNLOCK has not landed are not handed over. */
static void mark_all_changes(struct mount *m)
{
    for (struct handle *h = NULL; (h = deferred_next(m, h));)
        deferred_precede_unlocks(h);
}

void held_locks_restore(struct mount *m, const struct handover *h)
{
    bool fewer;
    struct handover_lock_owner owner;
    struct handover_lock_command record;
    handover_for_each (cursor, h, HANDOVER_LOCK_OWNER, owner)
        restore_owner(m, &owner, &cursor);
    handover_for_each (cursor, h, HANDOVER_LOCK_COMMAND, record) {
        const struct command command = {.op = (enum command_op)record.op,
                                        .mode = (uint32_t)record.mode,
                                        .ino = record.ino,
                                        .owner = record.owner,
                                        .offset = record.offset,
                                        .size = record.size,
                                        .pid = (uint32_t)record.pid,
                                        .ticket = record.ticket,
                                        .ended = record.ended};
        if (command.op == COMMAND_UNLOCK)
            mark_all_changes(m);
        if (command.op == COMMAND_LOCK)
            apply_here(m, &command, &fewer);
        else
            deliver(m, &command);
    }
    held_locks_replicate(m);
}
