/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fenced_processes.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/array_items.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "fuse/fence/fence_inquiry.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/lineage.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/fence/scan_passes.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_request.h"

enum { MOST_NAMED = 16, SCANS_TO_NAME_A_HANDLE = 2, USER_TEXT_BYTES = 32 };

static const char FOREIGN_HOLDER[] =
    " (outside the daemon's PID namespace: all processes there get EIO until it closes the file)";

struct member {
    struct map_link link;
    struct mount *mount;
    struct fenced_process fenced;
    bool is_named;
    bool is_standby;    /* it only waits for the lock */
    struct timer timer; /* runs unless it is being examined */
    struct waiter scan; /* for the end of those that may have missed it */
};

struct review {
    struct fence_inquiry inquiry;
    struct member *member;
    pid_t process;
    struct lost_holder found;
    bool is_standby;
};

static void unname(struct member *member)
{
    member->mount->requests->op_stats.fenced_processes -= member->is_named;
    member->is_named = false;
}

static void forget(struct member *member)
{
    unname(member);
    map_remove(&member->mount->fencing->fenced.members, &member->link);
    timer_stop(&member->timer);
    waiter_remove(&member->scan);
    memory_free(member);
}

void fenced_processes_free(struct mount *m)
{
    map_for_each (link, &m->fencing->fenced.members)
        forget(map_entry(link, struct member, link));
    map_close(&m->fencing->fenced.members);
    timer_stop(&m->fencing->fenced.search);
}

static void name(struct member *member)
{
    if (member->is_named)
        return;
    member->is_named = true;
    member->mount->requests->op_stats.fenced_processes++;
    report_warn("process %d is fenced: it has lost its lock on inode %" PRIu64
                ", so its changes fail with EIO. Restart it%s",
                (int)member->fenced.process, member->fenced.ino,
                member->fenced.process ? "" : FOREIGN_HOLDER);
}

/* ---- Until it is no longer fenced ---- */

static void ask(struct fence_inquiry *q, struct holder_search *search)
{
    struct review *review = (struct review *)q;
    if (q->through)
        review->is_standby =
            lost_descriptors_judge_lock(search, review->process, false) != LOCK_IS_REFUSED;
    if (!review->is_standby)
        review->found = lineage_find_self(search, review->process, SEARCH_ALL);
}

static void on_reviewed(struct fence_inquiry *q, bool known)
{
    const struct review *review = (struct review *)q;
    struct member *member = review->member;
    struct mount *m = member->mount;
    member->is_standby = known && review->is_standby;
    if (member->is_standby) {
        unname(member);
        timer_start(m->timers, &member->timer, TIMER_1_S);
    } else if (review->process ? !known || review->found.process : fence_has_foreign_holder(m)) {
        if (known && review->found.process) /* refused pages may be another file's */
            member->fenced.ino = review->found.ino;
        name(member);
        timer_start(m->timers, &member->timer, TIMER_1_S);
    } else {
        if (member->is_named)
            report_info("process %d is no longer fenced", (int)review->process);
        forget(member);
        fenced_processes_search(m);
    }
}

/* One of its handles through which it, or a child such as flock(1), waits for the lock; or NULL. */
static const struct handle *find_waiting_handle(const struct member *member)
{
    const pid_t process = member->fenced.process;
    list_for_each_entry (const struct lock_request, l, &member->mount->locks->waiting,
                         request.waiter.link) {
        const struct handle *h = l->request.handle;
        if (process && h && h->nodeid == member->fenced.ino &&
            (process_id(l->request.caller) == process ||
             (!h->fence.may_be_spare && process_id(handle_opener(h)) == process)))
            return h;
    }
    return nullptr;
}

static void on_timer(struct timer *timer)
{
    struct member *member = map_entry(timer, struct member, timer);
    struct mount *m = member->mount;
    if (m->locks->leaving)
        return;
    struct review *review = memory_alloc(sizeof(*review));
    *review = (struct review){.inquiry = {.ask = ask, .answered = on_reviewed, .mount = m},
                              .member = member,
                              .process = member->fenced.process};
    fence_inquiry_start(&review->inquiry, find_waiting_handle(member),
                        process_owner(review->process));
}

/* ---- Lost handles without a holder ---- */

static bool lacks_holder(const struct handle *lost)
{
    return lost->fence.scans_without_holder == SCANS_TO_NAME_A_HANDLE;
}

static const char *describe_user(const struct handle *h, char text[USER_TEXT_BYTES])
{
    snprintf(text, USER_TEXT_BYTES, "user %ju", (uintmax_t)h->opener_user);
    return h->opener_user == HANDLE_NO_USER ? "an unknown user" : text;
}

/* Scans that hold writebacks up may follow each other at once, while a close(2) waits for them. */
static void note_no_holder(struct handle *lost, bool is_timers_scan)
{
    char user[USER_TEXT_BYTES];
    if (lacks_holder(lost))
        return;
    if (is_timers_scan || lost->fence.scans_without_holder == 0)
        lost->fence.scans_without_holder++;
    if (!lacks_holder(lost))
        fenced_processes_search(lost->mount);
    else
        report_warn("the lock on inode %" PRIu64 " is lost, but its holder cannot be found, and "
                    "may still write. Restart the program of %s that has this file open",
                    lost->nodeid, describe_user(lost, user));
}

/* ---- Finding members ---- */

/* A scan that runs by now has begun since the member was found. */
static void on_scans_done(struct waiter *waiter, int status)
{
    (void)status;
    passed_descriptors_scan(map_entry(waiter, struct member, scan)->mount);
}

/* False if it is one already. */
static bool add_member(struct mount *m, pid_t process, uint64_t ino, bool is_scanned)
{
    if (map_find(&m->fencing->fenced.members, (uint64_t)process))
        return false;
    struct member *member = memory_alloc(sizeof(*member));
    *member = (struct member){.mount = m,
                              .fenced = {process, ino, HANDLE_NO_USER},
                              .timer.expired = on_timer,
                              .scan.resume = on_scans_done};
    map_insert(&m->fencing->fenced.members, (uint64_t)process, &member->link);
    timer_start(m->timers, &member->timer, TIMER_1_S);
    if (!is_scanned && !fence_await_scans(m, &member->scan))
        passed_descriptors_scan(m);
    return true;
}

void fenced_processes_note(struct mount *m, pid_t process, uint64_t ino)
{
    if (add_member(m, process, ino, false))
        list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
            if (lacks_holder(h)) /* this may be it */
                fenced_processes_search(m);
}

/* An opener has lost a lock in the scan even if it has left the descriptor to a child. */
static bool has_descriptor(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *lost)
{
    return p && p->lost_ino &&
           (p->is_hidden ? p == process_scan_find(scan, handle_opener(lost))
                         : process_scan_has_file(scan, p, lost, true));
}

static void add_holders(struct mount *m, const struct process_scan *scan, bool is_scanned)
{
    list_for_each_entry (struct handle, h, &m->fencing->lost, fence.of_lost) {
        bool has_holder = h->opener == 0;
        if (h->opener == 0)
            add_member(m, 0, h->nodeid, is_scanned);
        for (size_t i = 0; i < scan->count; i++) {
            const struct scanned_process *p = &scan->processes[i];
            if (!has_descriptor(scan, p, h))
                continue;
            has_holder = true;
            if (!has_descriptor(scan, process_scan_parent(scan, p), h))
                add_member(m, p->id, h->nodeid, is_scanned);
        }
        if (has_holder)
            h->fence.scans_without_holder = 0;
        else
            note_no_holder(h, !is_scanned);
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

/* ---- The holders of dead mounts ---- */

struct previous_search {
    struct fence_inquiry inquiry;
    struct array found; /* of struct previous_holder */
    bool is_listed;
};

static void find_previous_holders(struct fence_inquiry *q, struct holder_search *search)
{
    struct previous_search *s = (struct previous_search *)q;
    s->is_listed = previous_holders_find(search->table, &search->files->dead_locks, &s->found);
}

/* That /proc cannot be listed for the moment does not prove that known holders are gone. */
static void on_previous_holders(struct fence_inquiry *q, bool known)
{
    const struct previous_search *s = (struct previous_search *)q;
    struct mount *m = q->mount;
    bool *has_any = &m->fencing->fenced.has_previous_holders;
    if (!known || (!s->is_listed && *has_any)) {
        fenced_processes_search(m);
        return;
    }
    if (s->found.bytes && !*has_any)
        report_warn("process %d lost a lock when the previous daemon exited: it and its "
                    "descendants get EIO until it closes the locked file, as do other such holders",
                    (int)array_items(struct previous_holder, &s->found)->process);
    else if (!s->found.bytes && *has_any)
        report_info("the previous daemon's lock holders are gone");
    *has_any = s->found.bytes > 0;
    if (!*has_any)
        array_free(&m->fencing->fence.dead_locks);
    array_for_each (const struct previous_holder, holder, &s->found)
        fenced_processes_note(m, holder->process, holder->ino);
}

static void destroy_search(struct fence_inquiry *q)
{
    array_free(&((struct previous_search *)q)->found);
}

static void search_previous_holders(struct mount *m)
{
    struct previous_search *s = memory_alloc(sizeof(*s));
    *s = (struct previous_search){.inquiry = {.ask = find_previous_holders,
                                              .answered = on_previous_holders,
                                              .destroy = destroy_search,
                                              .mount = m}};
    fence_inquiry_start(&s->inquiry, NULL, INQUIRY_FOR_SURVIVORS);
}

static void on_search(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct fence_layer, fenced.search)->mount;
    if (m->locks->leaving)
        return;
    if (m->fencing->fence.dead_locks.bytes)
        search_previous_holders(m);
    if (!list_is_empty(&m->fencing->lost))
        scan_passes_start(m, on_scan);
}

void fenced_processes_search(struct mount *m)
{
    m->fencing->fenced.search.expired = on_search;
    if (fence_has_losses(m) && !timer_runs(&m->fencing->fenced.search))
        timer_start(m->timers, &m->fencing->fenced.search, TIMER_1_S);
}

/* ---- Showing them ---- */

void fenced_processes_each(const struct mount *m,
                           void (*each)(void *ctx, struct fenced_process fenced), void *ctx)
{
    map_for_each (link, &m->fencing->fenced.members)
        if (!map_entry(link, struct member, link)->is_standby)
            each(ctx, map_entry(link, struct member, link)->fenced);
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        if (lacks_holder(h))
            each(ctx, (struct fenced_process){0, h->nodeid, h->opener_user});
}

/* A sentence of `health:` that ends in a list. */
struct sentence {
    struct text *text;
    const char *start;
    unsigned items;
    bool follows_another;
};

/* False: the list is full. */
static bool begin_item(struct sentence *s)
{
    if (s->items == 0)
        text_add(s->text, "%s lock was lost%s ", s->follows_another ? ". Another" : "fenced: a",
                 s->start);
    else if (s->items < MOST_NAMED)
        text_add(s->text, ", ");
    return s->items++ < MOST_NAMED;
}

static void end_sentence(struct sentence *s)
{
    if (s->items > MOST_NAMED)
        text_add(s->text, " and %u more, which the log names", s->items - MOST_NAMED);
    s->follows_another |= s->items > 0;
    s->items = 0;
}

static void add_file(struct sentence *s, const struct handle *lost)
{
    char user[USER_TEXT_BYTES];
    if (begin_item(s))
        text_add(s->text, "inode %" PRIu64 " (opened by %s)", lost->nodeid,
                 describe_user(lost, user));
}

bool fenced_processes_describe(struct mount *m, struct text *t)
{
    if (!m)
        return false;
    struct sentence s = {.text = t};
    s.start = ", but its holder cannot be found, and may still write. Restart the program that has "
              "open";
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        if (lacks_holder(h))
            add_file(&s, h);
    end_sentence(&s);

    s.start = " outside the daemon's PID namespace, so all processes there get EIO. Restart the "
              "program there that has open";
    const struct member *foreign =
        map_entry(map_find(&m->fencing->fenced.members, 0), struct member, link);
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        if (foreign && foreign->is_named && h->opener == 0)
            add_file(&s, h);
    end_sentence(&s);

    s.start = ", so changes keep failing with EIO. Restart process";
    map_for_each (link, &m->fencing->fenced.members)
        if (link->key && map_entry(link, struct member, link)->is_named && begin_item(&s))
            text_add(t, "%" PRIu64, link->key);
    end_sentence(&s);
    return s.follows_another;
}
