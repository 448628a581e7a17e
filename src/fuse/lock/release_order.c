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
#include "fuse/file/descriptor_match.h"
#include "fuse/file/descriptor_search.h"

/* A deferred change that no known holder has opened. */
struct candidate {
    uint64_t handle_id;
    struct shared_handle handle;
    bool is_under_lock; /* it was opened while the lock was held */
    bool precedes;      /* the inquiry's answer */
};

enum { KNOWN_HOLDERS = 3 };

struct search {
    struct inquiry inquiry;
    struct mount *mount;
    struct release_order holders;
    pid_t known[KNOWN_HOLDERS];
    struct shared_handle locked;
    bool is_flock;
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

static bool is_known_holder(const struct search *s, pid_t process)
{
    for (int i = 0; i < KNOWN_HOLDERS; i++)
        if (s->known[i] == process)
            return true;
    return false;
}

/* ---- The inquiry ---- */

/* If its parent has exited, a process of the locker's session may have been a holder's child. */
static bool may_be_holders_orphan(const struct search *s, pid_t process, pid_t parent)
{
    const pid_t session = getsid(process);
    return session == s->holders.session && session != process &&
           (parent == 1 || (parent && getsid(parent) != session)) &&
           process_is_younger(process, s->holders.since_us);
}

/* True also if /proc does not tell. */
static bool may_descend_from_holder(const struct search *s, pid_t process)
{
    for (int i = 0; i < PROCESS_MAX_GENERATIONS; i++) {
        pid_t parent;
        if (is_known_holder(s, process))
            return true;
        if (process == 1)
            return false;
        if (!process_read_parent(process, &parent) || may_be_holders_orphan(s, process, parent))
            return true;
        if (parent == 0)
            return false;
        process = parent;
    }
    return true;
}

static bool has_descriptor(pid_t process, const struct shared_handle *handle)
{
    enum descriptors_extent extent;
    return descriptor_match_find(handle, process, DESCRIPTORS_ENDS, &extent);
}

static bool is_opened_for_holder(const struct search *s, const struct candidate *c)
{
    const pid_t opener = c->handle.opener;
    if (c->is_under_lock)
        return may_descend_from_holder(s, opener) || has_descriptor(opener, &s->locked);
    return s->is_flock && may_descend_from_holder(s, opener) && has_descriptor(opener, &s->locked);
}

static bool is_on_mount(const void *search, struct file_id file)
{
    return file_id_may_be_on(file, ((const struct search *)search)->locked.device);
}

static bool is_among(const struct descriptors *list, const struct shared_handle *handle)
{
    for (int i = 0; i < list->count; i++)
        if (descriptor_match_is_possible(handle, &list->items[i]))
            return true;
    return false;
}

static void ask(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    struct descriptors releasers = descriptors_find(s->holders.releaser, DESCRIPTORS_ENDS,
                                                    (struct file_filter){is_on_mount, s});
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++)
        c->precedes = is_among(&releasers, &c->handle) || is_opened_for_holder(s, c);
    descriptors_free(&releasers);
}

/* ---- The loop ---- */

static void on_answered(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    for (const struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
        struct handle *handle = handle_find(s->mount, c->handle_id);
        if (handle && handle->deferred && (known ? c->precedes : c->is_under_lock))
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
    return h->closed_us > s->holders.since_us && is_known_holder(s, process_of(h->closer));
}

/* Marks what the known holders have opened or closed, and lists the rest. */
static void list_candidates(struct search *s)
{
    struct array all = {0};
    for (struct handle *h = NULL; (h = deferred_next(s->mount, h));) {
        if (is_known_holder(s, handle_opener(h)) || is_closed_by_holder(s, h)) {
            deferred_precede_unlocks(h);
            continue;
        }
        const struct candidate c = {.handle_id = h->id.key,
                                    .handle = descriptor_search_describe(h),
                                    .is_under_lock = h->id.key > s->holders.since_handle};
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
    struct search s = {
        .inquiry = {.ask = ask, .answered = on_answered, .destroy = destroy},
        .mount = m,
        .holders = *holders,
        .known = {process_of(handle_opener(locked)), holders->locker, holders->releaser},
        .locked = descriptor_search_describe(locked),
        .is_flock = is_flock,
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
