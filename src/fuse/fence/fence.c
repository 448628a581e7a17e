/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fence.h"

#include <errno.h>

#include "base/memory.h"
#include "fuse/fence/fence_inquiry.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/lineage.h"
#include "fuse/fence/lock_record.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/request/request.h"

static uint64_t number_loss(void)
{
    static _Atomic(uint64_t) losses;
    return ++losses;
}

void fence_init(struct fence *fence)
{
    *fence = (struct fence){.loss = number_loss()};
    list_init(&fence->waiting);
    list_init(&fence->inquiries);
}

void fence_open(struct mount *m)
{
    m->fencing->fence.record = lock_record_open(m->mountpoint, m->device);
    m->fencing->fence.dead_locks = previous_holders_load(m->mountpoint);
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        lock_owner_record(h);
    fenced_processes_search(m);
}

void fence_close(struct mount *m)
{
    struct fence *fence = &m->fencing->fence;
    lock_record_close(fence->record);
    array_free(&fence->dead_locks);
    array_free(&fence->users);
    fenced_processes_free(m);
    while (list_pop_front(&m->fencing->lost))
        continue;
    fence_init(fence);
}

bool fence_has_losses(const struct mount *m)
{
    return !list_is_empty(&m->fencing->lost) || m->fencing->fence.dead_locks.bytes ||
           m->fencing->fence.expects_loss;
}

bool fence_has_foreign_holder(const struct mount *m)
{
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        if (h->opener == 0)
            return true;
    return false;
}

void fence_forget_searches(struct mount *m)
{
    m->fencing->fence.loss = number_loss();
}

void fence_lose(struct handle *handle)
{
    if (!handle->fence.lost)
        list_push_back(&handle->mount->fencing->lost, &handle->fence.of_lost);
    fence_forget_searches(handle->mount);
    handle->fence.lost = true;
}

void fence_release(struct handle *handle)
{
    list_unlink(&handle->fence.of_lost);
    handle->fence.fenced =
        handle->fence.fenced || handle->fence.lost; /* its deferred change outlives it */
    handle->fence.lost = false;
    handle->released = true;
    lock_owner_record(handle);
}

bool fence_file_is_lost(const struct handle *handle)
{
    list_for_each_entry (const struct handle, h, &handle->inode->handles, of_inode)
        if (h->fence.lost)
            return true;
    return previous_holders_had_locked(&handle->mount->fencing->fence.dead_locks,
                                       handle_ino(handle));
}

/* ---- A check ---- */

struct check {
    struct mount *mount;
    struct fence_origin origin;
    void (*done)(void *ctx, int status);
    void *ctx;
    bool has_caused_scan; /* a writeback, whose file has had a fenced user */
    bool has_sound_users;
};

static void run_check(const struct check *check);

static bool is_suspected(const struct check *check)
{
    return check->origin.is_repeated && !resend_rules_allow(check->mount, &check->origin);
}

struct waiting_check {
    struct waiter waiter;
    struct check check;
    uint64_t loss; /* these two are its examination's */
    bool is_fenced;
};

/* The loss of one file's locks leaves the lease running, so the store would not refuse the change.
 */
static void conclude(const struct check *check, uint64_t loss, bool is_fenced)
{
    if (loss != check->mount->fencing->fence.loss)
        run_check(check);
    else
        check->done(check->ctx, is_fenced || is_suspected(check) ? -EIO : 0);
}

static void on_announced(struct waiter *waiter, int status)
{
    (void)status;
    struct waiting_check *waiting = map_entry(waiter, struct waiting_check, waiter);
    conclude(&waiting->check, waiting->loss, waiting->is_fenced);
    memory_free(waiting);
}

static void announce_open(const struct check *check, bool is_fenced)
{
    struct waiting_check *waiting = memory_alloc(sizeof(*waiting));
    *waiting = (struct waiting_check){.waiter.resume = on_announced,
                                      .check = *check,
                                      .loss = check->mount->fencing->fence.loss,
                                      .is_fenced = is_fenced};
    fence_inquiry_announce(check->origin.handle, &waiting->waiter);
}

/* Of a check's caller. */
struct examination {
    struct fence_inquiry inquiry;
    struct check check;
    enum search_kind kind;
    uint64_t loss; /* the last one that it knows of */
    struct lost_holder holder;
    bool trusts_spares; /* these two are lost_descriptors_judge_lock()'s */
    enum lock_verdict verdict;
};

/* A descendant may take the lock itself, and so may a standby that only looks like a holder. */
static void examine_locker(struct examination *e, struct holder_search *search)
{
    const pid_t caller = e->check.origin.caller;
    e->holder = lineage_find_self(search, caller, e->kind);
    if (e->holder.answer == ANSWER_YES && e->kind == SEARCH_ALL)
        e->verdict = lost_descriptors_judge_lock(search, caller, e->trusts_spares);
    if (e->verdict != LOCK_IS_REFUSED)
        e->holder = (struct lost_holder){.answer = ANSWER_NO};
}

static void examine(struct fence_inquiry *q, struct holder_search *search)
{
    struct examination *e = (struct examination *)q;
    const struct fence_origin *origin = &e->check.origin;
    if (origin->locks)
        examine_locker(e, search);
    else if (e->kind == SEARCH_ALL)
        e->holder = lineage_find_highest(search, origin->caller);
    else
        e->holder = lineage_find(search, origin->caller, e->kind);
}

static void on_examined(struct fence_inquiry *q, bool known);

/* A lock lifts the handle's fence, which would let its truncation or its pages pass. */
static bool withholds_changes(const struct handle *h)
{
    return h->fence.fenced && (deferred_is_pending(&h->rewrite) || handle_may_be_mapped(h));
}

static void start_examination(const struct check *check, enum search_kind kind)
{
    struct examination *e = memory_alloc(sizeof(*e));
    *e = (struct examination){
        .inquiry = {.ask = examine, .answered = on_examined, .mount = check->mount},
        .check = *check,
        .kind = kind,
        .trusts_spares = check->origin.locks && !withholds_changes(check->origin.handle),
        .loss = check->mount->fencing->fence.loss};
    fence_inquiry_start(&e->inquiry, check->origin.handle, process_owner(check->origin.caller));
}

/* Once it has the lock, it then explains its opener's descriptor. */
static void note_kept(struct handle *handle)
{
    if (!handle->fence.may_be_spare)
        return;
    handle->fence.may_be_spare = false;
    handle_record(handle);
    handle->mount->fencing->fence.closes++; /* its sharers are searched afresh */
}

/* A caller with a hidden ancestor passes: on a user's mount, init is one. */
static void on_examined(struct fence_inquiry *q, bool known)
{
    const struct examination *e = (struct examination *)q;
    const struct check *check = &e->check;
    const bool is_fenced = !known || e->holder.answer == ANSWER_YES;
    if (known && e->verdict == LOCK_HANDLE_IS_KEPT && !q->saw_close &&
        !check->origin.handle->fence.closed_by_thread)
        note_kept(check->origin.handle);
    if (known && e->holder.process && e->kind == SEARCH_ALL)
        fenced_processes_note(check->mount, e->holder.process, e->holder.ino);
    if (!known && e->kind == SEARCH_ALL)
        start_examination(check, SEARCH_AT_LOSS);
    else if (known && e->loss == check->mount->fencing->fence.loss && check->origin.handle &&
             fence_inquiry_needs_announcement(check->origin.handle))
        announce_open(check, is_fenced);
    else
        conclude(check, e->loss, is_fenced);
}

static void on_scans_done(struct waiter *waiter, int status)
{
    (void)status;
    struct waiting_check *waiting = map_entry(waiter, struct waiting_check, waiter);
    const struct check check = waiting->check;
    memory_free(waiting);
    run_check(&check);
}

static void await_scans(const struct check *check)
{
    struct waiting_check *waiting = memory_alloc(sizeof(*waiting));
    *waiting = (struct waiting_check){.waiter.resume = on_scans_done, .check = *check};
    waiters_add(&check->mount->fencing->fence.waiting, &waiting->waiter);
}

bool fence_await_scans(struct mount *m, struct waiter *waiter)
{
    if (m->fencing->fence.scans)
        waiters_add(&m->fencing->fence.waiting, waiter);
    return m->fencing->fence.scans > 0;
}

static bool taints_pages(const struct handle *h)
{
    return handle_may_be_mapped(h) && (h->fence.lost || h->fence.fenced) &&
           h->cache_number == h->inode->cache_number;
}

/* Mappings share their pages, and the kernel writes them through any one of the handles. */
bool fence_refuses_pages(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (taints_pages(h))
            return true;
    return inode->fence.purges > 0;
}

static bool awaits_scans(const struct fence *fence, const struct fence_origin *origin)
{
    if ((origin->caller || origin->is_foreign) && !origin->is_repeated)
        return fence->expects_loss;
    return (origin->handle || origin->caller) && fence->scans;
}

/* The scan decides which handles are fenced. If it cannot tell, the pages are refused. */
static void on_users_examined(void *ctx, bool is_clear)
{
    struct check check = *(struct check *)ctx;
    memory_free(ctx);
    if (!is_clear && check.has_caused_scan) {
        check.done(check.ctx, -EIO);
        return;
    }
    check.has_sound_users = is_clear;
    check.has_caused_scan = !is_clear;
    if (!is_clear)
        passed_descriptors_scan(check.mount);
    run_check(&check);
}

static void check_pages(const struct check *check)
{
    const struct inode *inode = check->origin.handle->inode;
    if (fence_refuses_pages(inode))
        check->done(check->ctx, -EIO);
    else if (check->has_sound_users || !fence_has_losses(check->mount))
        check->done(check->ctx, 0);
    else
        passed_descriptors_examine(inode, on_users_examined,
                                   memcpy(memory_alloc(sizeof(*check)), check, sizeof(*check)));
}

static void run_check(const struct check *check)
{
    struct mount *m = check->mount;
    const struct fence_origin *origin = &check->origin;
    const struct handle *handle = origin->handle;
    const bool awaits = awaits_scans(&m->fencing->fence, origin);
    const bool may_be_holder = origin->is_foreign && fence_has_foreign_holder(m);
    if ((handle && handle->fence.lost) || may_be_holder || (!awaits && is_suspected(check))) {
        check->done(check->ctx, -EIO);
    } else if (awaits) {
        await_scans(check);
    } else if (origin->caller && fence_has_losses(m)) {
        start_examination(check, SEARCH_ALL);
    } else if (origin->caller || origin->is_foreign || !handle) {
        check->done(check->ctx, 0);
    } else if (origin->writeback) {
        check_pages(check);
    } else {
        check->done(check->ctx, handle->fence.fenced ? -EIO : 0);
    }
}

void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx)
{
    run_check(&(struct check){.mount = m, .origin = origin, .done = done, .ctx = ctx});
}

static void on_request_checked(void *ctx, int status)
{
    struct request *r = ctx;
    watchdog_wait_end(&r->own_wait);
    r->status = status;
    flow_resume(r);
}

void fence_check_request(struct request *r)
{
    const struct fence_origin origin = {.handle = r->handle,
                                        .caller = r->fi.writepage || r->replays ? 0 : r->caller,
                                        .is_foreign = !r->caller && !r->fi.writepage,
                                        .writeback = r->fi.writepage,
                                        .locks =
                                            r->opcode == FUSE_SETLK || r->opcode == FUSE_SETLKW};
    request_mark_wait(r, WATCHDOG_FENCE);
    fence_check(r->mount, origin, on_request_checked, r);
}

/* ---- A scan ---- */

void fence_begin_scan(struct mount *m)
{
    m->fencing->fence.scans++;
    m->running++;
}

void fence_end_scan(struct mount *m)
{
    if (--m->fencing->fence.scans == 0) {
        m->fencing->fence.expects_loss = m->fencing->fence.spreads = false;
        resend_rules_end_scans(m);
        waiters_resume(&m->fencing->fence.waiting, 0);
    }
    mount_ran(m);
}

/* ---- A restart in place ---- */

/*
 * The successor does not know who was fenced, and may read a change before the FLUSH of this
 * handle. So beside a lost descriptor, only a lock vouches for it (lost_descriptors.h).
 */
static bool stays_kept_by_opener(const struct handle *handle)
{
    if (!lock_is_held_or_lost(&handle->lock))
        list_for_each_entry (const struct handle, lost, &handle->mount->fencing->lost,
                             fence.of_lost)
            if (lost->inode == handle->inode)
                return false;
    return !handle->fence.may_be_spare;
}

void fence_save_handle(const struct handle *handle, struct handover_handle *record)
{
    record->lost = handle->fence.lost;
    record->fenced = handle->fence.fenced;
    record->is_kept_by_opener = stays_kept_by_opener(handle);
    record->closed_by_thread = handle->fence.closed_by_thread;
}

void fence_restore_handle(struct handle *handle, const struct handover_handle *record,
                          bool has_losses)
{
    handle->fence.lost = record->lost;
    if (handle->fence.lost)
        list_push_back(&handle->mount->fencing->lost, &handle->fence.of_lost);
    handle->fence.fenced = record->fenced;
    handle->fence.may_be_spare = !record->is_kept_by_opener && (record->flushed || has_losses);
    handle->fence.closed_by_thread = record->closed_by_thread;
}
