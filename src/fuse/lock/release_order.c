/* SPDX-License-Identifier: MIT */
#include "fuse/lock/release_order.h"

#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/deferred_index.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/rewrite/layer.h"

/* One that has deferred changes, and is no known holder. */
struct opener {
    pid_t id;                /* of its group (rewrite/deferred_index.h) */
    pid_t process;           /* 0: unknown */
    bool has_opened_under;   /* the lock */
    enum answer before_lock; /* whether what it has opened then precedes the release */
    enum answer under_lock;
};

struct search {
    struct inquiry inquiry;
    struct mount *mount;
    struct released_lock lock;
    uint64_t last_handle;   /* later ones do not concern this release */
    struct opener *openers; /* owned */
    size_t count;
    struct descriptors descriptors; /* the releaser's, in this mount; owned */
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

enum answer release_order_precedes(struct process_table *t, const struct released_lock *lock,
                                   pid_t opener, bool is_under_lock)
{
    if (!is_under_lock && !lock->is_flock)
        return ANSWER_NO;
    const enum answer descends = descends_from_holder(t, lock, opener);
    if (is_under_lock && descends == ANSWER_YES)
        return ANSWER_YES;
    if (!is_under_lock && descends == ANSWER_NO)
        return ANSWER_NO;
    if (descriptor_match_find(t, &lock->handle, opener, DESCRIPTORS_ENDS) == ANSWER_YES)
        return ANSWER_YES;
    return is_under_lock ? descends : ANSWER_NO;
}

/* ---- The inquiry ---- */

static bool is_in_mount(const void *locked, struct file_id file)
{
    return file_id_may_be_on(file, ((const struct shared_handle *)locked)->device);
}

static void ask(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    if (s->lock.holders.releaser)
        s->descriptors = descriptors_find(s->lock.holders.releaser, DESCRIPTORS_ENDS,
                                          (struct file_filter){is_in_mount, &s->lock.handle});
    struct process_table *t = descriptor_match_table(&s->lock.handle);
    for (struct opener *o = s->openers; o < s->openers + s->count; o++) {
        o->before_lock = release_order_precedes(t, &s->lock, o->process, false);
        if (o->has_opened_under)
            o->under_lock = release_order_precedes(t, &s->lock, o->process, true);
    }
    process_table_free(t);
}

/* ---- The loop ---- */

static void mark_opened(const struct search *s, const struct opener *o, bool known)
{
    const struct deferred_group *group =
        deferred_index_find(&s->mount->rewrites->deferred_index.openers, o->id);
    const uint64_t since = s->lock.holders.since_handle;
    if (group && known && o->before_lock == ANSWER_YES)
        deferred_index_mark_group(group, 0, since);
    if (group && o->has_opened_under && (!known || o->under_lock != ANSWER_NO))
        deferred_index_mark_group(group, since + 1, s->last_handle);
}

static void on_answered(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    for (const struct opener *o = s->openers; o < s->openers + s->count; o++)
        mark_opened(s, o, known);
    for (int i = 0; known && i < s->descriptors.count; i++)
        deferred_precede_unlocks_by(s->mount, &s->descriptors.items[i], s->last_handle);
    s->done(s->ctx);
    mount_ran(s->mount);
}

static void destroy(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    memory_free(s->openers);
    descriptors_free(&s->descriptors);
}

/* A process that releases the lock by exiting has no descriptors left for /proc to show. */
static void mark_closed(const struct search *s)
{
    const struct list *closers = &s->mount->rewrites->deferred_index.closers.all;
    const uint64_t since_us = s->lock.holders.since_us;
    list_for_each_entry (const struct deferred_group, group, closers, of_groups)
        if (group->highest_stamp > since_us &&
            is_known_holder(&s->lock, process_of((pid_t)group->link.key)))
            deferred_index_mark_group(group, since_us + 1, UINT64_MAX);
}

/* Marks what the known holders have opened, and lists the other openers. */
static void list_openers(struct search *s)
{
    const struct list *openers = &s->mount->rewrites->deferred_index.openers.all;
    struct array others = {0};
    list_for_each_entry (const struct deferred_group, group, openers, of_groups) {
        const struct opener o = {.id = (pid_t)group->link.key,
                                 .process = deferred_index_example(group)->opening_process,
                                 .has_opened_under =
                                     group->highest_stamp > s->lock.holders.since_handle};
        if (is_known_holder(&s->lock, o.id))
            deferred_index_mark_group(group, 0, UINT64_MAX);
        else
            array_append(&others, &o, sizeof(o));
    }
    s->openers = (struct opener *)(void *)others.data;
    s->count = others.bytes / sizeof(struct opener);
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
                       .last_handle = m->counters.handle,
                       .done = done,
                       .ctx = ctx};
    mark_closed(&s);
    list_openers(&s);
    if (s.count == 0) {
        done(ctx);
        return;
    }
    m->running++;
    inquiry_start(memcpy(memory_alloc(sizeof(s)), &s, sizeof(s)), m->inbox,
                  process_owner(holders->releaser));
}
