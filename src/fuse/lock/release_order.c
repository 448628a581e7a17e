/* SPDX-License-Identifier: MIT */
#include "fuse/lock/release_order.h"

#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/file/deferred.h"
#include "fuse/file/descriptor_search.h"

/* A deferred change that no known holder has opened. */
struct candidate {
    uint64_t handle_id;
    struct shared_handle handle;
    bool is_under_lock; /* it was opened while the lock was held */
    enum answer precedes;
};

struct search {
    struct inquiry inquiry;
    struct mount *mount;
    struct released_lock lock;
    struct candidate *candidates; /* owned */
    size_t count;
    void (*done)(void *ctx);
    void *ctx;
};

/* A thread that has exited was most likely its process's first. */
static pid_t process_of(pid_t thread)
{
    pid_t process = process_id(thread);
    return process ? process : thread;
}

struct release_order release_order_begin(const struct mount *m, pid_t thread)
{
    const pid_t process = process_of(thread), session = thread ? getsid(thread) : 0;
    return (struct release_order){.since_handle = m->counters.handle,
                                  .since_us = clock_boot_us(),
                                  .locker = process,
                                  .session = session > 0 ? session : 0,
                                  .releaser = process};
}

void release_order_note_releaser(struct release_order *holders, pid_t thread)
{
    holders->releaser = process_of(thread);
}

/* ---- The rule ---- */

static bool is_known_holder(const struct released_lock *lock, pid_t process)
{
    return process == lock->opener || process == lock->holders.locker ||
           process == lock->holders.releaser;
}

/* If its parent has exited, a process of the locker's session may have been a holder's child. */
static bool may_be_holders_orphan(struct process_table *t, const struct released_lock *lock,
                                  pid_t process, pid_t parent)
{
    const pid_t session = process_table_session(t, process);
    return session == lock->holders.session && session != process &&
           (parent == 1 || (parent && process_table_session(t, parent) != session)) &&
           process_table_is_younger(t, process, lock->holders.since_us);
}

static enum answer descends_from_holder(struct process_table *t, const struct released_lock *lock,
                                        pid_t process)
{
    for (int i = 0; i < PROCESS_MAX_GENERATIONS; i++) {
        if (is_known_holder(lock, process))
            return ANSWER_YES;
        if (process == 1)
            return ANSWER_NO;
        const pid_t parent = (pid_t)process_table_fact(t, process, FACT_PARENT);
        if (parent < 0 || may_be_holders_orphan(t, lock, process, parent))
            return ANSWER_UNKNOWN;
        if (parent == 0)
            return ANSWER_NO;
        process = parent;
    }
    return ANSWER_UNKNOWN;
}

static bool has_descriptor(struct process_table *t, pid_t process,
                           const struct shared_handle *handle)
{
    return descriptor_match_find(t, handle, process, DESCRIPTORS_ENDS) == ANSWER_YES;
}

enum answer release_order_precedes(struct process_table *t, const struct released_lock *lock,
                                   const struct shared_handle *changed, bool is_under_lock)
{
    if (has_descriptor(t, lock->holders.releaser, changed))
        return ANSWER_YES;
    if (!is_under_lock && !lock->is_flock)
        return ANSWER_NO;
    const enum answer descends = descends_from_holder(t, lock, changed->opener);
    if (is_under_lock && descends == ANSWER_YES)
        return ANSWER_YES;
    if (!is_under_lock && descends == ANSWER_NO)
        return ANSWER_NO;
    if (has_descriptor(t, changed->opener, &lock->handle))
        return ANSWER_YES;
    return is_under_lock ? descends : ANSWER_NO;
}

/* ---- The inquiry ---- */

static bool is_wanted(const void *search, struct file_id file)
{
    const struct search *s = search;
    for (const struct candidate *c = s->candidates; c < s->candidates + s->count; c++)
        if (descriptor_match_is_file(&c->handle, file))
            return true;
    return descriptor_match_is_file(&s->lock.handle, file);
}

static void ask(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    struct process_table *t = process_table_new((struct file_filter){is_wanted, s});
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++)
        c->precedes = release_order_precedes(t, &s->lock, &c->handle, c->is_under_lock);
    process_table_free(t);
}

/* ---- The loop ---- */

static void on_answered(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    for (const struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
        struct handle *handle = handle_find(s->mount, c->handle_id);
        const enum answer precedes = known ? c->precedes : ANSWER_UNKNOWN;
        if (handle && handle->deferred &&
            (precedes == ANSWER_YES || (precedes == ANSWER_UNKNOWN && c->is_under_lock)))
            deferred_precede_unlocks(handle);
    }
    s->done(s->ctx);
    mount_ran(s->mount);
}

static void destroy(struct inquiry *inquiry)
{
    memory_free(((struct search *)inquiry)->candidates);
}

/* A process that releases the lock by exiting has no descriptors left for /proc to show. */
static bool is_closed_by_holder(const struct search *s, const struct handle *h)
{
    return h->closed_us > s->lock.holders.since_us &&
           is_known_holder(&s->lock, process_of(h->closer));
}

/* Marks what the known holders have opened or closed, and lists the rest. */
static void list_candidates(struct search *s)
{
    struct array all = {0};
    for (struct handle *h = NULL; (h = deferred_next(s->mount, h));) {
        if (is_known_holder(&s->lock, handle_opener(h)) || is_closed_by_holder(s, h)) {
            deferred_precede_unlocks(h);
            continue;
        }
        const struct candidate c = {.handle_id = h->id.key,
                                    .handle = descriptor_search_describe(h),
                                    .is_under_lock = h->id.key > s->lock.holders.since_handle};
        array_append(&all, &c, sizeof(c));
    }
    s->candidates = (struct candidate *)(void *)all.data;
    s->count = all.bytes / sizeof(struct candidate);
}

void release_order_mark_changes(const struct release_order *holders, const struct handle *locked,
                                bool is_flock, void (*done)(void *ctx), void *ctx)
{
    struct mount *m = locked->mount;
    if (!deferred_next(m, NULL)) {
        done(ctx);
        return;
    }
    struct search s = {.inquiry = {.ask = ask, .answered = on_answered, .destroy = destroy},
                       .mount = m,
                       .lock = {.holders = *holders,
                                .opener = process_of(handle_opener(locked)),
                                .handle = descriptor_search_describe(locked),
                                .is_flock = is_flock},
                       .done = done,
                       .ctx = ctx};
    list_candidates(&s);
    if (s.count == 0) {
        done(ctx);
        return;
    }
    m->running++;
    inquiry_start(memcpy(memory_alloc(sizeof(s)), &s, sizeof(s)), m->inbox,
                  process_owner(holders->releaser));
}
