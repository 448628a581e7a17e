/* SPDX-License-Identifier: MIT */
#include "fuse/fence/passed_descriptors.h"

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/fence/handle_users.h"
#include "fuse/fence/lost_descriptors.h"
#include "fuse/fence/process_scan.h"
#include "fuse/fence/search_cache.h"
#include "fuse/file/handle.h"

struct user {
    uint64_t handle_id;
    pid_t process;
};

static bool may_store_pages(const struct handle *h)
{
    return handle_may_be_mapped(h) && !h->lost && !h->fenced && h->cache == h->inode->cache;
}

void passed_descriptors_note_users(struct mount *m, const struct process_scan *scan)
{
    struct array *users = &m->fencing.fence.users;
    if (!scan->is_known)
        return;
    array_free(users);
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount) {
        for (size_t i = 0; may_store_pages(h) && i < scan->count; i++) {
            const struct scanned_process *p = &scan->processes[i];
            if (!p->is_fenced && process_scan_has_file(scan, p, h, true))
                *(struct user *)array_extend(users, sizeof(struct user)) =
                    (struct user){h->id.key, p->id};
        }
    }
}

void passed_descriptors_note_close(const struct handle *closed, pid_t thread)
{
    if (!closed->lost)
        return;
    struct mount *m = closed->mount;
    const pid_t process = process_id(thread);
    if (process == process_id(handle_opener(closed)) ||
        map_find(&m->fencing.fenced.members, (uint64_t)process))
        m->fencing.fence.closes++; /* it may have handed the lock over, to any process */
    else
        search_cache_note_close(process);
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount) {
        if (process && may_store_pages(h) && h->inode->paged &&
            process_id(handle_opener(h)) == process) {
            h->fenced = true;
            handle_record(h);
        }
    }
}

/* ---- Examining a file's users ---- */

struct examination {
    struct inquiry inquiry;
    void (*done)(void *ctx, bool is_clear);
    void *ctx;
    struct lost_descriptors *lost;
    struct array processes; /* of pid_t */
    bool has_found;
};

static void add_process(struct array *processes, pid_t process)
{
    const pid_t *all = (const void *)processes->data;
    for (size_t i = 0; i < processes->bytes / sizeof(*all); i++)
        if (all[i] == process)
            return;
    if (process)
        array_append(processes, &process, sizeof(process));
}

static void ask(struct inquiry *inquiry)
{
    struct examination *e = (struct examination *)inquiry;
    const pid_t *all = (const void *)e->processes.data;
    for (size_t i = 0; !e->has_found && i < e->processes.bytes / sizeof(*all); i++)
        e->has_found = lost_descriptors_are_shown(e->lost, all[i]);
}

static void on_answered(struct inquiry *inquiry, bool known)
{
    const struct examination *e = (struct examination *)inquiry;
    e->done(e->ctx, known && !e->has_found);
}

static void destroy(struct inquiry *inquiry)
{
    struct examination *e = (struct examination *)inquiry;
    lost_descriptors_free(e->lost);
    array_free(&e->processes);
}

void passed_descriptors_examine(const struct inode *inode, void (*done)(void *ctx, bool is_clear),
                                void *ctx)
{
    struct mount *m = inode->mount;
    const struct user *users = (const void *)m->fencing.fence.users.data;
    pid_t opener = 0;
    struct examination *e = memory_alloc(sizeof(*e));
    *e = (struct examination){.inquiry = {.ask = ask, .answered = on_answered, .destroy = destroy},
                              .done = done,
                              .ctx = ctx,
                              .lost = lost_descriptors_collect(m, NULL)};
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode) {
        if (!may_store_pages(h) || h->released)
            continue;
        opener = handle_opener(h);
        add_process(&e->processes, process_id(opener));
        for (size_t i = 0; i < m->fencing.fence.users.bytes / sizeof(*users); i++)
            if (users[i].handle_id == h->id.key)
                add_process(&e->processes, users[i].process);
    }
    inquiry_start(&e->inquiry, m->inbox, process_owner(opener));
}

/* ---- Another survey ---- */

static bool may_have_pages(const struct handle *h)
{
    return handle_may_be_mapped(h) && h->inode->paged && !h->lost && !h->fenced;
}

static void on_later_scan(struct mount *m, const struct process_scan *scan)
{
    struct survey s = {.mount = m, .scan = scan, .suspects = handle_users_list_suspects(scan)};
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount) {
        if (may_have_pages(h) && handle_users_worst(&s, h, true) == FENCED) {
            h->fenced = true;
            handle_record(h);
        }
    }
    fenced_processes_note_all(m, scan);
    passed_descriptors_note_users(m, scan);
    array_free(&s.suspects);
    fence_end_scan(m);
}

void passed_descriptors_scan(struct mount *m)
{
    bool has_pages = false;
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount)
        has_pages |= may_have_pages(h);
    if (m->fencing.fence.scans || !has_pages)
        return;
    fence_begin_scan(m);
    process_scan_start(m, on_later_scan);
}
