/* SPDX-License-Identifier: MIT */
#include "fuse/fence/passed_descriptors.h"

#include "base/array_items.h"
#include "base/memory.h"
#include "fuse/fence/fence_inquiry.h"
#include "fuse/fence/handle_users.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/lineage.h"
#include "fuse/fence/scan_passes.h"
#include "fuse/fence/search_cache.h"
#include "fuse/file/handle.h"

struct user {
    uint64_t handle_id;
    pid_t process;
};

static bool may_store_pages(const struct handle *h)
{
    return handle_may_be_mapped(h) && !h->fence.lost && !h->fence.fenced &&
           h->cache_number == h->inode->cache_number;
}

void passed_descriptors_note_users(struct mount *m, const struct process_scan *scan)
{
    struct array *users = &m->fencing->fence.users;
    if (!scan->is_known)
        return;
    array_free(users);
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount) {
        for (size_t i = 0; may_store_pages(h) && i < scan->count; i++) {
            const struct scanned_process *p = &scan->processes[i];
            if (!p->is_fenced && process_scan_has_file(scan, p, h, true))
                *(struct user *)array_extend(users, sizeof(struct user)) =
                    (struct user){h->id.key, p->id};
        }
    }
}

/* The closer may receive a lost descriptor next, under the same number. */
static void note_sound_close(struct handle *closed, pid_t thread)
{
    const bool looks_lost = fence_has_losses(closed->mount) && fence_file_is_lost(closed);
    const pid_t process =
        looks_lost || lock_has_owners(&closed->inode->lock) ? process_id(thread) : thread;
    const bool is_by_opener = thread == closed->opener || process == handle_opener(closed);
    if (is_by_opener)
        fence_inquiry_note_close(closed);
    if (is_by_opener && !closed->fence.may_be_spare) {
        closed->fence.may_be_spare = true;
        handle_record(closed);
    }
    if (process != thread && !closed->fence.closed_by_thread &&
        process_phase(thread) != PROCESS_EXITS) {
        closed->fence.closed_by_thread = true;
        handle_record(closed);
    }
    if (looks_lost)
        search_cache_note_close(process);
}

void passed_descriptors_note_close(struct handle *closed, pid_t thread)
{
    if (!closed->fence.lost) {
        note_sound_close(closed, thread);
        return;
    }
    struct mount *m = closed->mount;
    const pid_t process = process_id(thread);
    if (process == process_id(handle_opener(closed)) ||
        map_find(&m->fencing->fenced.members, (uint64_t)process))
        m->fencing->fence.closes++; /* it may have handed the lock over, to any process */
    else
        search_cache_note_close(process);
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount) {
        if (process && may_store_pages(h) && h->inode->paged &&
            process_id(handle_opener(h)) == process) {
            h->fence.fenced = true;
            handle_record(h);
        }
    }
}

/* ---- Examining a file's users ---- */

struct examination {
    struct fence_inquiry inquiry;
    void (*done)(void *ctx, bool is_clear);
    void *ctx;
    struct array processes; /* of pid_t */
    bool has_found;
};

static void ask(struct fence_inquiry *q, struct holder_search *search)
{
    struct examination *e = (struct examination *)q;
    array_for_each (const pid_t, process, &e->processes)
        e->has_found =
            e->has_found || lineage_find(search, *process, SEARCH_DESCRIPTORS).answer == ANSWER_YES;
}

static void on_answered(struct fence_inquiry *q, bool known)
{
    const struct examination *e = (struct examination *)q;
    e->done(e->ctx, known && !e->has_found);
}

static void destroy(struct fence_inquiry *q)
{
    array_free(&((struct examination *)q)->processes);
}

static void add_process(struct array *processes, pid_t process)
{
    array_for_each (const pid_t, listed, processes)
        if (*listed == process)
            return;
    if (process)
        *array_add(pid_t, processes) = process;
}

void passed_descriptors_examine(const struct inode *inode, void (*done)(void *ctx, bool is_clear),
                                void *ctx)
{
    struct mount *m = inode->mount;
    pid_t opener = 0;
    struct examination *e = memory_alloc(sizeof(*e));
    *e = (struct examination){
        .inquiry = {.ask = ask, .answered = on_answered, .destroy = destroy, .mount = m},
        .done = done,
        .ctx = ctx};
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode) {
        if (!may_store_pages(h) || h->released)
            continue;
        if (opener != handle_opener(h))
            add_process(&e->processes, process_id(handle_opener(h)));
        opener = handle_opener(h);
        array_for_each (const struct user, user, &m->fencing->fence.users)
            if (user->handle_id == h->id.key)
                add_process(&e->processes, user->process);
    }
    fence_inquiry_start(&e->inquiry, NULL, process_owner(opener));
}

/* ---- Another scan ---- */

static bool may_have_pages(const struct handle *h)
{
    return handle_may_be_mapped(h) && h->inode->paged && !h->fence.lost && !h->fence.fenced;
}

static void on_later_scan(struct mount *m, const struct process_scan *scan)
{
    struct handle_users users = handle_users_begin(scan, &m->fencing->lost);
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount) {
        if (may_have_pages(h) && handle_users_worst(&users, h, true) == FENCED) {
            h->fence.fenced = true;
            handle_record(h);
        }
    }
    fenced_processes_note_all(m, scan);
    passed_descriptors_note_users(m, scan);
    handle_users_end(&users);
    fence_end_scan(m);
}

void passed_descriptors_scan(struct mount *m)
{
    bool has_pages = false;
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount)
        has_pages |= may_have_pages(h);
    if (m->fencing->fence.scans || !has_pages)
        return;
    fence_begin_scan(m);
    scan_passes_start(m, on_later_scan);
}
