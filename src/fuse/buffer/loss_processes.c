/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_processes.h"

#include <stdlib.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "base/number.h"
#include "fuse/buffer/buffer.h"
#include "fuse/caller/process.h"
#include "fuse/fence/fence.h"
#include "fuse/fence/fenced_handles.h"
#include "fuse/fence/handle_users.h"
#include "fuse/fence/scan_passes.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/writeback/failed_pages.h"

/* A handle that was open at the loss of `volume`, and may be in it. */
struct candidate {
    uint64_t handle;
    uint64_t ino;
    uint32_t volume;
    uint32_t found; /* the inode's volume, if is_found */
    bool is_found;
    bool may_be_unmade; /* the lost queue has its creation, or is unknown */
    pid_t opener;       /* a process, or 0 */
    bool opener_has_it;
};

struct closing {
    uint64_t handle;
    pid_t process;
};

struct survey {
    uv_work_t work;
    struct buffer *buffer;
    struct array candidates; /* the worker's, while that runs */
    struct array closings;
    uint64_t first_us, last_us; /* of its losses */
};

static bool is_in_volume(const struct candidate *c)
{
    return c->found == c->volume || (c->found == BUFFER_ANY_VOLUME && c->may_be_unmade);
}

static bool covers(const struct survey *s, uint64_t at_us)
{
    return at_us >= s->first_us && at_us <= s->last_us;
}

/* ---- Who has the old handles ---- */

static void add_handle_users(const struct survey *s, const struct process_scan *scan,
                             struct ledger_loss *loss, const struct candidate *c)
{
    struct loss_record *record = losses_record(s->buffer);
    struct handle *handle = handle_find(s->buffer->mount, c->handle);
    const struct scanned_process *opener = process_scan_find(scan, c->opener);
    const uint64_t at_us = min_of(loss->at_us, s->last_us);
    if (handle)
        handle->buffer.lost_volume = c->volume;
    if (c->opener_has_it || !opener || opener->is_hidden || !opener->shows_mappings)
        loss_record_add_victim(record, loss, c->opener, at_us);
    array_for_each (const struct closing, closing, &s->closings)
        if (closing->handle == c->handle)
            loss_record_add_victim(record, loss, closing->process, at_us);
    for (size_t i = 0; handle && i < scan->count; i++)
        if (process_scan_has_file(scan, &scan->processes[i], handle, true))
            loss_record_add_victim(record, loss, scan->processes[i].id, at_us);
}

/* ---- Their locks ---- */

static bool is_victim(const struct survey *s, pid_t process)
{
    struct loss_record *record = losses_record(s->buffer);
    loss_record_for_each (loss, record)
        if (loss_record_victim_us(record, loss, process) >= s->first_us)
            return true;
    return false;
}

static bool is_held_by_victim(const struct survey *s, const struct process_scan *scan,
                              const struct lock_owner *o)
{
    if (is_victim(s, o->holders.locker))
        return true;
    if (!o->whole && process_id(o->holders.locker))
        return false;
    for (const struct scanned_process *p = scan->processes; p && p < scan->processes + scan->count;
         p++)
        if (handle_users_has_descriptor(scan, p, o->handle) != ANSWER_NO && is_victim(s, p->id))
            return true;
    return !process_scan_find(scan, handle_opener(o->handle)) &&
           is_victim(s, process_id(handle_opener(o->handle)));
}

/* Whether it had any. */
static bool lose_locks(struct handle *handle)
{
    if (fence_is_lost(&handle->fence) || !lock_is_held_or_lost(&handle->lock))
        return false;
    fence_lose(handle);
    lock_owner_record(handle);
    return true;
}

static void take_locks(const struct survey *s, const struct process_scan *scan)
{
    struct mount *m = s->buffer->mount;
    bool any = false;
    array_for_each (const struct candidate, c, &s->candidates) {
        struct handle *handle = is_in_volume(c) ? handle_find(m, c->handle) : NULL;
        any |= handle && lose_locks(handle);
    }
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        for (const struct lock_owner *o =
                 lock_is_held_or_lost(&h->lock) ? lock_first_owner(&h->inode->lock) : NULL;
             o; o = o->next)
            if (o->handle == h && lock_owner_holds(o) && is_held_by_victim(s, scan, o))
                any |= lose_locks(h);
    if (!any)
        return;
    fenced_handles_find(m);
    failed_pages_commit_all(m); /* which drops what that survey fences */
    held_locks_release_lost(m);
}

/* The kernel may write the pages back through a later handle. */
static void fence_pages(struct handle *handle)
{
    if (!handle || !handle_may_be_mapped(handle) || !handle->inode->paged)
        return;
    fence_set_fenced(&handle->fence, true);
    handle_record(handle);
    failed_pages_drop(handle->inode, "earlier changes of its volume are lost");
}

/* ---- The survey ---- */

static void start_next(struct losses *losses);

static void free_survey(struct survey *s)
{
    array_free(&s->candidates);
    array_free(&s->closings);
    memory_free(s);
}

static void on_scan(struct mount *m, const struct process_scan *scan)
{
    struct buffer *b = m->buffer;
    struct survey *s = b->losses->running;
    loss_record_for_each (loss, losses_record(b))
        array_for_each (const struct candidate, c, &s->candidates)
            if (c->volume == loss->volume && is_in_volume(c))
                add_handle_users(s, scan, loss, c);
    if (!m->leaving) /* which ends all locks */
        take_locks(s, scan);
    loss_record_for_each (loss, losses_record(b))
        loss->is_surveyed |= covers(s, loss->at_us);
    b->losses->noted_us = clock_mono_us();
    free_survey(s);
    start_next(b->losses);
    loss_sweep_start(b);
    buffer_wake(b);
    mount_ran(m);
}

static void find_volumes(uv_work_t *work)
{
    const struct survey *s = work->data;
    array_for_each (struct candidate, c, &s->candidates)
        if (!c->is_found)
            buffer_find_volume(s->buffer->mount->store, c->ino, &c->found);
}

static void on_volumes_found(uv_work_t *work, int status)
{
    (void)status;
    const struct survey *s = work->data;
    array_for_each (const struct candidate, c, &s->candidates)
        if (is_in_volume(c))
            fence_pages(handle_find(s->buffer->mount, c->handle));
    scan_passes_start_full(s->buffer->mount, on_scan);
}

static void start_next(struct losses *losses)
{
    struct mount *m = losses->buffer->mount;
    losses->running = losses->next;
    losses->next = NULL;
    if (!losses->running)
        return;
    m->running++;
    uv_queue_work(m->loop, &losses->running->work, find_volumes, on_volumes_found);
}

/* The caller starts it unless one is running. */
static struct survey *plan_survey(struct losses *losses, uint64_t at_us)
{
    if (!losses->next) {
        losses->next = memory_alloc(sizeof(*losses->next));
        *losses->next =
            (struct survey){.work.data = losses->next, .buffer = losses->buffer, .first_us = at_us};
    }
    struct survey *s = losses->next;
    s->first_us = min_of(s->first_us, at_us);
    raise_to(&s->last_us, at_us);
    return s;
}

static bool is_of_tree(const struct handle *h)
{
    return h->opened && !handle_is_special(h) && !nodeid_tree(h->nodeid) &&
           !nodeid_is_own(h->nodeid);
}

static uint64_t ino_of(const struct handle *h)
{
    return h->inode->link.key == NODEID_REVOKED ? h->nodeid : handle_ino(h);
}

static bool is_among(const struct array *sorted, uint64_t ino)
{
    return sorted->bytes &&
           bsearch(&ino, sorted->data, sorted->bytes / sizeof(ino), sizeof(ino), compare_u64);
}

/* Returns the last of them. An inode that the store lacks may be in another volume's queue. */
static uint64_t list_candidates(struct buffer *b, uint32_t volume, const struct queue *queue,
                                uint64_t most, struct array *out)
{
    struct mount *m = b->mount;
    struct array unmade = {0};
    uint64_t last = 0;
    if (queue)
        queue_list_creations(queue, &unmade);
    if (unmade.bytes)
        qsort(unmade.data, unmade.bytes / sizeof(uint64_t), sizeof(uint64_t), compare_u64);
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount) {
        if (!is_of_tree(h) || h->id.key > most)
            continue;
        struct candidate c = {.handle = h->id.key,
                              .ino = ino_of(h),
                              .volume = volume,
                              .may_be_unmade = !queue || is_among(&unmade, ino_of(h)),
                              .opener_has_it = h->opening_process && !h->flushed};
        c.is_found = buffer_find_volume(m->store, c.ino, &c.found);
        if (c.is_found && !is_in_volume(&c))
            continue;
        c.opener = h->released ? 0 : process_id(handle_opener(h));
        array_append(out, &c, sizeof(c));
        raise_to(&last, c.handle);
    }
    array_free(&unmade);
    return last;
}

void loss_processes_find(struct buffer *b, struct ledger_loss *loss, const struct queue *queue,
                         bool is_new)
{
    struct losses *losses = b->losses;
    if (b->mount->leaving || b->mount->intake.is_at_rest) {
        loss->last_handle = is_new ? b->mount->counters.handle : loss->last_handle;
        return;
    }
    struct survey *s = plan_survey(losses, loss->at_us);
    raise_to(&loss->last_handle,
             list_candidates(b, (uint32_t)loss->volume, queue,
                             is_new ? UINT64_MAX : loss->last_handle, &s->candidates));
    if (!losses->running)
        start_next(losses);
}

/* ---- Closes ---- */

/* An inode that the store lacks may have been in any volume, and is left out. */
void loss_processes_inherit_handles(struct buffer *b, const struct ledger_loss *loss)
{
    uint32_t volume;
    list_for_each_entry (struct handle, h, &b->mount->files->handles, of_mount)
        if (is_of_tree(h) && h->id.key <= loss->last_handle && !h->buffer.lost_volume &&
            buffer_find_volume(b->mount->store, ino_of(h), &volume) && volume == loss->volume)
            h->buffer.lost_volume = volume;
}

/* It becomes a victim as of now, so that the survey takes the locks of no earlier one. */
static void add_late_victim(struct buffer *b, struct ledger_loss *loss, pid_t thread)
{
    const pid_t process = process_id(thread);
    const bool is_known = loss_record_victim_us(losses_record(b), loss, process) >= loss->at_us;
    const uint64_t started_us = is_known ? 0 : loss_start_of(thread);
    const uint64_t now_us = clock_boot_us();
    if (!started_us || started_us > loss->at_us)
        return;
    loss_record_add_victim(losses_record(b), loss, process, now_us);
    if (b->mount->leaving || b->mount->intake.is_at_rest)
        return;
    plan_survey(b->losses, now_us);
    if (!b->losses->running)
        start_next(b->losses);
}

void buffer_note_close(const struct handle *handle, pid_t thread)
{
    struct buffer *b = handle->mount->buffer;
    if (handle->buffer.lost_volume)
        loss_record_for_each (loss, losses_record(b))
            if (loss->volume == handle->buffer.lost_volume)
                add_late_victim(b, loss, thread);
    if (!loss_processes_are_unknown(b))
        return;
    const struct closing closing = {handle->id.key, process_id(thread)};
    array_append(&b->losses->running->closings, &closing, sizeof(closing));
    if (b->losses->next)
        array_append(&b->losses->next->closings, &closing, sizeof(closing));
}
