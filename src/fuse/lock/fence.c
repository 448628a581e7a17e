/* SPDX-License-Identifier: MIT */
#include "fuse/lock/fence.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_record.h"
#include "fuse/lock/lost_descriptors.h"
#include "fuse/lock/survivors.h"
#include "fuse/request/request.h"

enum { SWEEP_INTERVAL_US = 1000 * 1000 };

void fence_init(struct fence *fence)
{
    *fence = (struct fence){0};
    list_init(&fence->waiting);
}

void fence_open(struct mount *m)
{
    m->fence.record = lock_record_open(m->mountpoint, m->device);
    m->fence.survivors = survivors_load(m->mountpoint);
    m->fence.has_survivors = m->fence.survivors != NULL;
    list_for_each_entry (struct handle, h, &m->handles, of_mount)
        fence_record(h);
}

void fence_close(struct fence *fence)
{
    lock_record_close(fence->record);
    survivors_free(fence->survivors);
    fence_init(fence);
}

void fence_record(struct handle *handle)
{
    struct lock_record *record = handle->mount->fence.record;
    bool belongs =
        handle->lost || (held_locks_any_through(handle) && !nodeid_is_own(handle->nodeid));
    if (!record || belongs == (handle->record_slot != 0))
        return;
    if (belongs) {
        const struct lock_record_entry entry = {.nodeid = handle->nodeid,
                                                .ino = nodeid_tree(handle->nodeid) |
                                                       handle_ino(handle),
                                                .access = handle->flags & O_ACCMODE,
                                                .opener = handle->opener};
        handle->record_slot = lock_record_add(record, &entry);
    } else {
        lock_record_remove(record, handle->record_slot);
        handle->record_slot = 0;
    }
}

void fence_lose(struct handle *handle)
{
    handle->mount->fence.lost_handles += !handle->lost;
    handle->lost = true;
}

void fence_release(struct handle *handle)
{
    handle->mount->fence.lost_handles -= handle->lost;
    handle->fenced = handle->fenced || handle->lost; /* its deferred change outlives it */
    handle->lost = false;
    handle->released = true;
    fence_record(handle);
}

bool fence_file_is_lost(const struct handle *handle)
{
    list_for_each_entry (const struct handle, h, &handle->inode->handles, of_inode)
        if (h->lost)
            return true;
    const struct fence *fence = &handle->mount->fence;
    return fence->has_survivors && survivors_had_locked(fence->survivors, handle_ino(handle));
}

static bool may_be_mapped(const struct handle *handle)
{
    return (handle->flags & O_ACCMODE) == O_RDWR;
}

/* ---- A sweep ---- */

struct sweep {
    uv_work_t work;
    struct mount *mount;
    pid_t survivor;
};

static void find_survivor(uv_work_t *work)
{
    struct sweep *s = work->data;
    s->survivor = survivors_find(s->mount->fence.survivors, s->survivor);
}

static void on_swept(uv_work_t *work, int status)
{
    (void)status;
    struct sweep *s = work->data;
    struct mount *m = s->mount;
    if (s->survivor && !m->fence.survivor)
        report_warn("process %d lost a lock when the previous daemon exited: it and its "
                    "descendants get EIO until it closes the locked file, as do other such holders",
                    (int)s->survivor);
    else if (!s->survivor && m->fence.survivor)
        report_info("the previous daemon's lock holders are gone");
    m->fence.survivor = s->survivor;
    m->fence.has_survivors = s->survivor != 0;
    m->fence.next_sweep_us = clock_mono_us() + SWEEP_INTERVAL_US;
    memory_free(s);
    mount_ran(m);
}

static void sweep_if_due(struct mount *m)
{
    if (!m->fence.has_survivors || clock_mono_us() < m->fence.next_sweep_us)
        return;
    struct sweep *s = memory_alloc(sizeof(*s));
    *s = (struct sweep){.work.data = s, .mount = m, .survivor = m->fence.survivor};
    m->fence.next_sweep_us = UINT64_MAX;
    m->running++;
    uv_queue_work(m->loop, &s->work, find_survivor, on_swept);
}

/* ---- A check ---- */

struct check {
    struct mount *mount;
    struct fence_origin origin;
    void (*done)(void *ctx, int status);
    void *ctx;
    struct waiter waiter; /* for surveys */
    uv_work_t work;
    struct lost_descriptors *lost;
    bool fenced;
};

static struct check *keep(const struct check *check)
{
    struct check *kept = memory_alloc(sizeof(*kept));
    *kept = *check;
    kept->work.data = kept;
    return kept;
}

/* Mappings share their pages, and the kernel writes them through any one of the handles. */
static bool are_pages_fenced(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (may_be_mapped(h) && (h->lost || h->fenced))
            return true;
    return false;
}

static void examine_caller(uv_work_t *work)
{
    struct check *check = work->data;
    check->fenced = lost_descriptors_in(check->lost, check->origin.caller, !check->origin.locks);
}

static void on_examined(uv_work_t *work, int status)
{
    (void)status;
    struct check check = *(struct check *)work->data;
    memory_free(work->data);
    lost_descriptors_free(check.lost);
    check.done(check.ctx, check.fenced ? -EIO : 0);
}

static void on_surveys_done(struct waiter *waiter, int status)
{
    (void)status;
    struct check *kept = map_entry(waiter, struct check, waiter);
    struct check check = *kept;
    memory_free(kept);
    fence_check(check.mount, check.origin, check.done, check.ctx);
}

void fence_check(struct mount *m, struct fence_origin origin, void (*done)(void *ctx, int status),
                 void *ctx)
{
    const struct handle *handle = origin.handle;
    const struct check check = {
        .mount = m, .origin = origin, .done = done, .ctx = ctx, .waiter.resume = on_surveys_done};
    if (handle && handle->lost) {
        done(ctx, -EIO);
    } else if (origin.caller && (m->fence.lost_handles || m->fence.has_survivors)) {
        sweep_if_due(m);
        struct check *kept = keep(&check);
        kept->lost = lost_descriptors_collect(m);
        uv_queue_work(m->loop, &kept->work, examine_caller, on_examined);
    } else if (origin.caller || !handle) {
        done(ctx, 0);
    } else if (m->fence.surveys) {
        waiters_add(&m->fence.waiting, &keep(&check)->waiter);
    } else {
        bool fenced = origin.writeback ? are_pages_fenced(handle->inode) : handle->fenced;
        done(ctx, fenced ? -EIO : 0);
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

struct opener {
    pid_t thread;
    enum lost_verdict verdict;
};

struct survey {
    uv_work_t work;
    struct mount *mount;
    struct lost_descriptors *lost;
    size_t count;
    struct opener openers[]; /* sorted; a thread may stand there several times */
};

static int compare_openers(const void *a, const void *b)
{
    return ((const struct opener *)a)->thread - ((const struct opener *)b)->thread;
}

static bool is_surveyed(const struct handle *handle)
{
    return may_be_mapped(handle) || handle->deferred;
}

static void examine_openers(uv_work_t *work)
{
    struct survey *s = work->data;
    qsort(s->openers, s->count, sizeof(s->openers[0]), compare_openers);
    for (struct opener *o = s->openers; o < s->openers + s->count; o++) {
        if (o > s->openers && o[-1].thread == o->thread)
            o->verdict = o[-1].verdict;
        else
            o->verdict = lost_descriptors_at_loss(s->lost, o->thread);
    }
}

/* If nothing is known of its opener, a mapped file is fenced: better EIO than stale pages. */
static void on_surveyed(uv_work_t *work, int status)
{
    (void)status;
    struct survey *s = work->data;
    struct mount *m = s->mount;
    list_for_each_entry (struct handle, h, &m->handles, of_mount) {
        const struct opener key = {.thread = h->opener};
        const struct opener *o = bsearch(&key, s->openers, s->count, sizeof(key), compare_openers);
        if (o && is_surveyed(h) &&
            (o->verdict == LOST_YES || (o->verdict == LOST_UNKNOWN && h->inode->paged)))
            h->fenced = true;
    }
    lost_descriptors_free(s->lost);
    memory_free(s);
    if (--m->fence.surveys == 0)
        waiters_resume(&m->fence.waiting, 0);
    mount_ran(m);
}

void fence_survey(struct mount *m)
{
    size_t count = 0;
    list_for_each_entry (const struct handle, h, &m->handles, of_mount)
        count += is_surveyed(h);
    if (count == 0)
        return;
    struct survey *s = memory_zalloc(sizeof(*s) + count * sizeof(s->openers[0]));
    s->work.data = s;
    s->mount = m;
    s->lost = lost_descriptors_collect(m);
    list_for_each_entry (const struct handle, h, &m->handles, of_mount)
        if (is_surveyed(h))
            s->openers[s->count++].thread = h->opener;
    m->fence.surveys++;
    m->running++;
    uv_queue_work(m->loop, &s->work, examine_openers, on_surveyed);
}
