/* SPDX-License-Identifier: MIT */
#include "fuse/lock/refused.h"

#include <inttypes.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "fuse/caller/inquiry.h"
#include "fuse/file/handle.h"

enum { MOST_NAMED = 16 };

struct review {
    struct inquiry inquiry;
    struct refused *refused;
    struct lost_descriptors *lost;
    pid_t process;
    struct lost_holder found;
};

static void forget(struct refused *r)
{
    r->mount->requests.op_stats.fenced_processes -= r->is_persistent;
    map_remove(&r->mount->locks.refused, &r->link);
    timer_stop(&r->timer);
    memory_free(r);
}

void refused_free_all(struct mount *m)
{
    map_for_each (link, &m->locks.refused)
        forget(map_entry(link, struct refused, link));
    map_close(&m->locks.refused);
}

static void name_if_confirmed(struct refused *r)
{
    if (r->is_persistent || !r->is_confirmed)
        return;
    r->is_persistent = true;
    r->mount->requests.op_stats.fenced_processes++;
    report_warn("process %d is fenced: it has lost its lock on inode %" PRIu64
                ", and its changes keep failing with EIO. Restart it",
                (int)r->holder.process, r->holder.ino);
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
    struct refused *r = review->refused;
    struct mount *m = r->mount;
    if (review->process ? !known || review->found.process : has_unidentified_holder(m)) {
        r->is_confirmed = true;
        if (known && review->found.process) /* refused pages may be another file's */
            r->holder.ino = review->found.ino;
        if (r->has_lost_pages)
            name_if_confirmed(r);
        timer_start(&m->timers, &r->timer, TIMER_1_S);
    } else {
        if (r->is_persistent)
            report_info("process %d is no longer fenced", (int)review->process);
        forget(r);
    }
    mount_ran(m);
}

static void on_timer(struct timer *timer)
{
    struct refused *r = map_entry(timer, struct refused, timer);
    if (r->mount->locks.held.leaving)
        return;
    struct review *review = memory_alloc(sizeof(*review));
    *review = (struct review){.inquiry = {.ask = ask, .answered = on_reviewed, .destroy = destroy},
                              .refused = r,
                              .lost = lost_descriptors_collect(r->mount),
                              .process = r->holder.process};
    r->mount->running++;
    inquiry_start(&review->inquiry, r->mount->inbox, process_owner(review->process));
}

/* ---- Naming it ---- */

void refused_note(struct mount *m, struct lost_holder holder, bool is_writeback)
{
    const uint64_t key = (uint64_t)holder.process;
    struct refused *r = map_entry(map_find(&m->locks.refused, key), struct refused, link);
    if (!r) {
        r = memory_alloc(sizeof(*r));
        *r = (struct refused){.mount = m, .holder = holder, .timer.expired = on_timer};
        map_insert(&m->locks.refused, key, &r->link);
        timer_start(&m->timers, &r->timer, TIMER_1_S);
    }
    r->has_lost_pages |= is_writeback;
    name_if_confirmed(r);
}

bool mount_describe_fenced(struct mount *m, struct text *t)
{
    const uint64_t count = m ? m->requests.op_stats.fenced_processes : 0;
    unsigned named = 0;
    if (count == 0)
        return false;
    text_add(t, "fenced: a lock was lost, so changes keep failing with EIO. Restart process");
    map_for_each (link, &m->locks.refused)
        if (map_entry(link, struct refused, link)->is_persistent && named < MOST_NAMED)
            text_add(t, "%s %" PRIu64 "%s", named++ ? "," : "", link->key,
                     link->key ? "" : " (in another PID namespace)");
    if (count > named)
        text_add(t, " and %" PRIu64 " more, which the log names", count - named);
    return true;
}
