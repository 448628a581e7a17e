/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fenced_processes.h"

#include <inttypes.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/fence/lost_descriptors.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/fence/process_scan.h"
#include "fuse/file/handle.h"

enum { MOST_NAMED = 16 };

struct member {
    struct map_link link;
    struct mount *mount;
    struct fenced_process fenced;
    bool is_named;
    struct timer timer;   /* runs unless it is being examined */
    struct waiter survey; /* for the end of those that may have missed it */
};

struct review {
    struct inquiry inquiry;
    struct member *member;
    struct lost_descriptors *lost;
    pid_t process;
    struct lost_holder found;
};

static void forget(struct member *member)
{
    member->mount->requests.op_stats.fenced_processes -= member->is_named;
    map_remove(&member->mount->fencing.fenced.members, &member->link);
    timer_stop(&member->timer);
    waiter_remove(&member->survey);
    memory_free(member);
}

void fenced_processes_free(struct mount *m)
{
    map_for_each (link, &m->fencing.fenced.members)
        forget(map_entry(link, struct member, link));
    map_close(&m->fencing.fenced.members);
    timer_stop(&m->fencing.fenced.search);
}

static void name(struct member *member)
{
    if (member->is_named)
        return;
    member->is_named = true;
    member->mount->requests.op_stats.fenced_processes++;
    report_warn("process %d is fenced: it has lost its lock on inode %" PRIu64
                ", so its changes fail with EIO. Restart it",
                (int)member->fenced.process, member->fenced.ino);
}

/* ---- Until it is no longer fenced ---- */

static void ask(struct inquiry *inquiry)
{
    struct review *review = (struct review *)inquiry;
    review->found = lost_descriptors_in(review->lost, review->process, false);
}

static void destroy(struct inquiry *inquiry)
{
    lost_descriptors_free(((struct review *)inquiry)->lost);
}

static bool has_unidentified_holder(const struct mount *m)
{
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost)
        if (h->opener == 0)
            return true;
    return false;
}

static void on_reviewed(struct inquiry *inquiry, bool known)
{
    const struct review *review = (struct review *)inquiry;
    struct member *member = review->member;
    struct mount *m = member->mount;
    if (review->process ? !known || review->found.process : has_unidentified_holder(m)) {
        if (known && review->found.process) /* refused pages may be another file's */
            member->fenced.ino = review->found.ino;
        name(member);
        timer_start(&m->timers, &member->timer, TIMER_1_S);
    } else {
        if (member->is_named)
            report_info("process %d is no longer fenced", (int)review->process);
        forget(member);
        fenced_processes_search(m);
    }
    mount_ran(m);
}

static void on_timer(struct timer *timer)
{
    struct member *member = map_entry(timer, struct member, timer);
    struct mount *m = member->mount;
    if (m->locks.leaving)
        return;
    struct review *review = memory_alloc(sizeof(*review));
    *review = (struct review){.inquiry = {.ask = ask, .answered = on_reviewed, .destroy = destroy},
                              .member = member,
                              .lost = lost_descriptors_collect(m, NULL),
                              .process = member->fenced.process};
    m->running++;
    inquiry_start(&review->inquiry, m->inbox, process_owner(review->process));
}

/* ---- Finding members ---- */

/* A survey that runs by now has begun since the member was found. */
static void on_scans_done(struct waiter *waiter, int status)
{
    (void)status;
    passed_descriptors_scan(map_entry(waiter, struct member, survey)->mount);
}

static void add_member(struct mount *m, struct fenced_process fenced, bool is_scanned)
{
    const uint64_t key = (uint64_t)fenced.process;
    if (map_find(&m->fencing.fenced.members, key))
        return;
    struct member *member = memory_alloc(sizeof(*member));
    *member = (struct member){
        .mount = m, .fenced = fenced, .timer.expired = on_timer, .survey.resume = on_scans_done};
    map_insert(&m->fencing.fenced.members, key, &member->link);
    timer_start(&m->timers, &member->timer, TIMER_1_S);
    if (!is_scanned && !fence_await_scans(m, &member->survey))
        passed_descriptors_scan(m);
}

void fenced_processes_note(struct mount *m, struct fenced_process fenced)
{
    add_member(m, fenced, false);
}

/* An opener counts as a holder in the scan even if it has left the descriptor to a child. */
static bool has_descriptor(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *lost)
{
    return p && p->lost_ino &&
           (p->is_hidden ? p == process_scan_find(scan, handle_opener(lost))
                         : process_scan_has_file(scan, p, lost, true));
}

static void add_holders(struct mount *m, const struct process_scan *scan, bool is_scanned)
{
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost) {
        if (h->opener == 0)
            add_member(m, (struct fenced_process){0, h->nodeid}, is_scanned);
        for (size_t i = 0; i < scan->count; i++) {
            const struct scanned_process *p = &scan->processes[i];
            if (has_descriptor(scan, p, h) &&
                !has_descriptor(scan, process_scan_parent(scan, p), h))
                add_member(m, (struct fenced_process){p->id, h->nodeid}, is_scanned);
        }
    }
    if (!scan->is_known)
        fenced_processes_search(m);
}

void fenced_processes_note_all(struct mount *m, const struct process_scan *scan)
{
    add_holders(m, scan, true);
}

static void on_scan(struct mount *m, const struct process_scan *scan)
{
    add_holders(m, scan, false);
}

struct survivor_search {
    struct inquiry inquiry;
    struct mount *mount;
    struct previous_holders *previous;
    struct array found; /* of struct fenced_process */
};

static bool add_if_survivor(void *ctx, pid_t process)
{
    struct survivor_search *s = ctx;
    const uint64_t ino = previous_holders_file_of(s->previous, process);
    if (ino && !previous_holders_file_of(s->previous, process_parent(process)))
        *(struct fenced_process *)array_extend(&s->found, sizeof(struct fenced_process)) =
            (struct fenced_process){process, ino};
    return false;
}

static void find_survivors(struct inquiry *inquiry)
{
    process_find(add_if_survivor, inquiry);
}

static void on_survivors(struct inquiry *inquiry, bool known)
{
    const struct survivor_search *s = (struct survivor_search *)inquiry;
    for (size_t i = 0; known && i < s->found.bytes / sizeof(struct fenced_process); i++)
        fenced_processes_note(s->mount, ((const struct fenced_process *)(void *)s->found.data)[i]);
    if (!known)
        fenced_processes_search(s->mount);
    mount_ran(s->mount);
}

static void destroy_search(struct inquiry *inquiry)
{
    previous_holders_free(((struct survivor_search *)inquiry)->previous);
    array_free(&((struct survivor_search *)inquiry)->found);
}

static void search_survivors(struct mount *m)
{
    struct survivor_search *s = memory_alloc(sizeof(*s));
    *s = (struct survivor_search){
        .inquiry = {.ask = find_survivors, .answered = on_survivors, .destroy = destroy_search},
        .mount = m,
        .previous = previous_holders_copy(m->fencing.fence.previous)};
    m->running++;
    inquiry_start(&s->inquiry, m->inbox, INQUIRY_FOR_SURVIVORS);
}

static void on_search(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct mount, fencing.fenced.search);
    if (m->locks.leaving)
        return;
    if (m->fencing.fence.has_previous_holders)
        search_survivors(m);
    if (!list_is_empty(&m->files.lost))
        process_scan_start(m, on_scan);
}

void fenced_processes_search(struct mount *m)
{
    m->fencing.fenced.search.expired = on_search;
    if (fence_has_losses(m))
        timer_start(&m->timers, &m->fencing.fenced.search, TIMER_1_S);
}

/* ---- Showing them ---- */

void fenced_processes_each(const struct mount *m,
                           void (*each)(void *ctx, struct fenced_process fenced), void *ctx)
{
    map_for_each (link, &m->fencing.fenced.members)
        each(ctx, map_entry(link, struct member, link)->fenced);
}

bool mount_describe_fenced(struct mount *m, struct text *t)
{
    const uint64_t count = m ? m->requests.op_stats.fenced_processes : 0;
    unsigned named = 0;
    if (count == 0)
        return false;
    text_add(t, "fenced: a lock was lost, so changes keep failing with EIO. Restart process");
    map_for_each (link, &m->fencing.fenced.members)
        if (map_entry(link, struct member, link)->is_named && named < MOST_NAMED)
            text_add(t, "%s %" PRIu64 "%s", named++ ? "," : "", link->key,
                     link->key ? "" : " (in another PID namespace)");
    if (count > named)
        text_add(t, " and %" PRIu64 " more, which the log names", count - named);
    return true;
}
