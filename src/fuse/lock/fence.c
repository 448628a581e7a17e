/* SPDX-License-Identifier: MIT */
#include "fuse/lock/fence.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/file/handle.h"
#include "fuse/lock/heirs.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_record.h"
#include "fuse/lock/lost_descriptors.h"
#include "fuse/lock/refused.h"
#include "fuse/lock/survivors.h"
#include "fuse/request/request.h"

enum { SWEEP_INTERVAL_US = 1000 * 1000 };

static uint64_t number_loss(void)
{
    static _Atomic(uint64_t) losses;
    return ++losses;
}

void fence_init(struct fence *fence)
{
    *fence = (struct fence){.loss = number_loss()};
    list_init(&fence->waiting);
}

void fence_open(struct mount *m)
{
    m->locks.fence.record = lock_record_open(m->mountpoint, m->device);
    m->locks.fence.survivors = survivors_load(m->mountpoint);
    m->locks.fence.has_survivors = m->locks.fence.survivors != NULL;
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount)
        lock_owner_record(h);
}

void fence_close(struct mount *m)
{
    struct fence *fence = &m->locks.fence;
    lock_record_close(fence->record);
    survivors_free(fence->survivors);
    refused_free_all(m);
    while (list_pop_front(&m->files.lost))
        continue;
    fence_init(fence);
}

bool fence_has_losses(const struct mount *m)
{
    return !list_is_empty(&m->files.lost) || m->locks.fence.has_survivors ||
           m->locks.fence.expects_loss;
}

void fence_lose(struct handle *handle)
{
    if (!handle->lost)
        list_push_back(&handle->mount->files.lost, &handle->of_lost);
    handle->mount->locks.fence.loss = number_loss();
    handle->lost = true;
}

void fence_release(struct handle *handle)
{
    list_unlink(&handle->of_lost);
    handle->fenced = handle->fenced || handle->lost; /* its deferred change outlives it */
    handle->lost = false;
    handle->released = true;
    lock_owner_record(handle);
}

bool fence_file_is_lost(const struct handle *handle)
{
    list_for_each_entry (const struct handle, h, &handle->inode->handles, of_inode)
        if (h->lost)
            return true;
    const struct fence *fence = &handle->mount->locks.fence;
    return fence->has_survivors && survivors_had_locked(fence->survivors, handle_ino(handle));
}

static bool may_be_mapped(const struct handle *handle)
{
    return (handle->flags & O_ACCMODE) == O_RDWR;
}

/* ---- A sweep ---- */

struct sweep {
    struct inquiry inquiry;
    struct mount *mount;
    struct survivors *survivors;
    pid_t survivor;
};

static void find_survivor(struct inquiry *inquiry)
{
    struct sweep *s = (struct sweep *)inquiry;
    s->survivor = survivors_find(s->survivors, s->survivor);
}

static void destroy_sweep(struct inquiry *inquiry)
{
    survivors_free(((struct sweep *)inquiry)->survivors);
}

static void note_survivor(struct fence *fence, pid_t survivor)
{
    if (survivor && !fence->survivor)
        report_warn("process %d lost a lock when the previous daemon exited: it and its "
                    "descendants get EIO until it closes the locked file, as do other such holders",
                    (int)survivor);
    else if (!survivor && fence->survivor)
        report_info("the previous daemon's lock holders are gone");
    fence->survivor = survivor;
    fence->has_survivors = survivor != 0;
}

static void on_swept(struct inquiry *inquiry, bool known)
{
    const struct sweep *s = (struct sweep *)inquiry;
    struct mount *m = s->mount;
    if (known)
        note_survivor(&m->locks.fence, s->survivor);
    m->locks.fence.next_sweep_us = clock_mono_us() + SWEEP_INTERVAL_US;
    mount_ran(m);
}

static void sweep_if_due(struct mount *m)
{
    if (!m->locks.fence.has_survivors || clock_mono_us() < m->locks.fence.next_sweep_us)
        return;
    struct sweep *s = memory_alloc(sizeof(*s));
    *s = (struct sweep){
        .inquiry = {.ask = find_survivor, .answered = on_swept, .destroy = destroy_sweep},
        .mount = m,
        .survivors = survivors_copy(m->locks.fence.survivors),
        .survivor = m->locks.fence.survivor};
    m->locks.fence.next_sweep_us = UINT64_MAX;
    m->running++;
    inquiry_start(&s->inquiry, m->inbox, INQUIRY_FOR_SURVIVORS);
}

/* ---- A check ---- */

struct check {
    struct mount *mount;
    struct fence_origin origin;
    void (*done)(void *ctx, int status);
    void *ctx;
};

/* Of a check's caller, or of an opener in a survey. */
struct examination {
    struct inquiry inquiry;
    struct check check;
    struct heirs heirs; /* in a survey */
    bool with_mappings;
    uint64_t loss; /* the last one that it knows of */
    struct lost_descriptors *lost;
    enum lost_verdict verdict;
    struct lost_holder holder;
};

static void examine(struct inquiry *inquiry)
{
    struct examination *e = (struct examination *)inquiry;
    const struct fence_origin *origin = &e->check.origin;
    if (e->with_mappings)
        e->holder = lost_descriptors_in(e->lost, origin->caller, !origin->locks);
    else
        e->verdict = lost_descriptors_at_loss(e->lost, origin->caller, !origin->locks);
    if (e->holder.process)
        e->verdict = LOST_YES;
    if (e->verdict != LOST_YES)
        heirs_find(&e->heirs);
}

static void destroy_examination(struct inquiry *inquiry)
{
    lost_descriptors_free(((struct examination *)inquiry)->lost);
    heirs_free(&((struct examination *)inquiry)->heirs);
}

static void start_examination(const struct check *check, bool with_mappings,
                              void (*answered)(struct inquiry *inquiry, bool known))
{
    struct examination *e = memory_alloc(sizeof(*e));
    *e = (struct examination){
        .inquiry = {.ask = examine, .answered = answered, .destroy = destroy_examination},
        .check = *check,
        .with_mappings = with_mappings,
        .loss = check->mount->locks.fence.loss,
        .lost = lost_descriptors_collect(check->mount),
        .verdict = LOST_NO};
    const bool is_survey = !check->done;
    if (is_survey)
        list_for_each_entry (struct handle, h, &check->mount->files.handles, of_mount)
            if (h->opener == check->origin.caller && may_be_mapped(h))
                heirs_add(&e->heirs, h, false);
    inquiry_start(&e->inquiry, check->mount->inbox, process_owner(check->origin.caller));
}

/* The loss of one file's locks leaves the lease running, so the store would not refuse the change.
 */
static void on_examined(struct inquiry *inquiry, bool known)
{
    const struct examination *e = (struct examination *)inquiry;
    if (known && e->holder.process)
        refused_note(e->check.mount, e->holder, false);
    if (!known && e->with_mappings)
        start_examination(&e->check, false, on_examined);
    else if (e->loss != e->check.mount->locks.fence.loss)
        fence_check(e->check.mount, e->check.origin, e->check.done, e->check.ctx);
    else
        e->check.done(e->check.ctx, !known || e->verdict == LOST_YES ? -EIO : 0);
}

struct waiting_check {
    struct waiter waiter;
    struct check check;
};

static void on_surveys_done(struct waiter *waiter, int status)
{
    (void)status;
    struct waiting_check *waiting = map_entry(waiter, struct waiting_check, waiter);
    const struct check check = waiting->check;
    memory_free(waiting);
    fence_check(check.mount, check.origin, check.done, check.ctx);
}

static void await_surveys(const struct check *check)
{
    struct waiting_check *waiting = memory_alloc(sizeof(*waiting));
    *waiting = (struct waiting_check){.waiter.resume = on_surveys_done, .check = *check};
    waiters_add(&check->mount->locks.fence.waiting, &waiting->waiter);
}

bool fence_await_surveys(struct mount *m, struct waiter *waiter)
{
    if (m->locks.fence.surveys)
        waiters_add(&m->locks.fence.waiting, waiter);
    return m->locks.fence.surveys > 0;
}

static bool taints_pages(const struct handle *h)
{
    return may_be_mapped(h) && (h->lost || h->fenced) && h->cache == h->inode->cache;
}

/* Mappings share their pages, and the kernel writes them through any one of the handles. */
bool fence_refuses_pages(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (taints_pages(h))
            return true;
    return false;
}

/* The opener may have left the descriptor to the caller, or share it with short-lived children. */
static void note_refused_handle(const struct handle *handle, struct fence_origin origin)
{
    const pid_t opener = process_id(handle_opener(handle)), process = process_id(origin.caller);
    if (opener || handle->opener == 0)
        refused_note(handle->mount, (struct lost_holder){opener, handle->nodeid}, origin.writeback);
    if (process && process != opener)
        refused_note(handle->mount, (struct lost_holder){process, handle->nodeid}, false);
}

void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx)
{
    const struct handle *handle = origin.handle;
    const struct check check = {.mount = m, .origin = origin, .done = done, .ctx = ctx};
    if (handle && handle->lost) {
        note_refused_handle(handle, origin);
        done(ctx, -EIO);
    } else if (origin.caller ? m->locks.fence.expects_loss : handle && m->locks.fence.surveys) {
        await_surveys(&check);
    } else if (origin.caller && fence_has_losses(m)) {
        sweep_if_due(m);
        start_examination(&check, true, on_examined);
    } else if (origin.caller || !handle) {
        done(ctx, 0);
    } else if (origin.writeback && fence_refuses_pages(handle->inode)) {
        list_for_each_entry (const struct handle, h, &handle->inode->handles, of_inode)
            if (taints_pages(h))
                note_refused_handle(h, origin);
        done(ctx, -EIO);
    } else {
        done(ctx, !origin.writeback && handle->fenced ? -EIO : 0);
    }
}

static void on_request_checked(void *ctx, int status)
{
    struct request *r = ctx;
    r->status = status;
    r->then(r);
}

void fence_check_request(struct request *r, request_fn *then)
{
    const struct fence_origin origin = {.handle = r->handle,
                                        .caller = r->fi.writepage || r->replays ? 0 : r->caller,
                                        .writeback = r->fi.writepage,
                                        .locks =
                                            r->opcode == FUSE_SETLK || r->opcode == FUSE_SETLKW};
    r->then = then;
    fence_check(r->mount, origin, on_request_checked, r);
}

/* ---- A survey ---- */

void fence_begin_survey(struct mount *m)
{
    m->locks.fence.surveys++;
    m->running++;
}

void fence_end_survey(struct mount *m)
{
    if (--m->locks.fence.surveys == 0) {
        m->locks.fence.expects_loss = false;
        waiters_resume(&m->locks.fence.waiting, 0);
    }
    mount_ran(m);
}

static bool is_surveyed(const struct handle *handle)
{
    return may_be_mapped(handle) || handle->deferred;
}

/* If nothing is known of its opener, a mapped file is fenced: better EIO than stale pages. */
static void on_surveyed(struct inquiry *inquiry, bool known)
{
    const struct examination *e = (struct examination *)inquiry;
    struct mount *m = e->check.mount;
    const enum lost_verdict verdict = known ? e->verdict : LOST_UNKNOWN;
    if (known)
        heirs_fence(&e->heirs, m);
    if (verdict != LOST_NO)
        list_for_each_entry (struct handle, h, &m->files.handles, of_mount)
            if (h->opener == e->check.origin.caller && is_surveyed(h) &&
                (verdict == LOST_YES || h->inode->paged)) {
                h->fenced = true;
                handle_record(h);
            }
    fence_end_survey(m);
}

static int compare_threads(const void *a, const void *b)
{
    return *(const pid_t *)a - *(const pid_t *)b;
}

/* Each opener has an inquiry of its own, so that a blocked one leaves the others known. */
void fence_survey(struct mount *m)
{
    struct array all = {0};
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount)
        if (is_surveyed(h))
            array_append(&all, &h->opener, sizeof(h->opener));
    pid_t *openers = (pid_t *)(void *)all.data;
    const size_t count = all.bytes / sizeof(*openers);
    if (count)
        qsort(openers, count, sizeof(*openers), compare_threads);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && openers[i] == openers[i - 1])
            continue;
        fence_begin_survey(m);
        start_examination(&(struct check){.mount = m, .origin.caller = openers[i]}, false,
                          on_surveyed);
    }
    array_free(&all);
}
