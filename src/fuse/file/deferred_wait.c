/* SPDX-License-Identifier: MIT */
/*
 * deferred_wait.c - holds a request until the deferred changes that precede it are committed.
 *
 * A request that looks waits only for a closed file's change, or for a creation. One that changes
 * something also starts the commit.
 */
#include <string.h>

#include "base/clock.h"
#include "fuse/file/deferred_change.h"
#include "fuse/file/descriptor_match.h"
#include "fuse/file/descriptor_search.h"
#include "fuse/request/fallback.h"

void deferred_park(struct deferred *d, struct request *r, struct list *queue)
{
    if (d->is_creation)
        request_park(r, queue, flow_retry);
    else /* a truncation may be queued behind other nodes' rewrites */
        request_park_in_line(r, queue, &d->handle->inode->progress, flow_retry);
}

void deferred_park_and_commit(struct deferred *d, struct request *r, struct list *queue)
{
    deferred_park(d, r, queue);
    r->fails_with_wait = true;
    deferred_commit_alone(d);
}

/* A refusal counts for the changes that had been asked for by then. Later ones try again. */
static bool precedes(const struct deferred *d, uint64_t asked_us)
{
    return d->refused_us == 0 || d->refused_us < asked_us;
}

/* Another node may have changed the new file, unless this replica's answer suffices. */
static bool may_have_changed(const struct deferred *d, const struct mount *m)
{
    return deferred_is_committing(state_of(d)) && !m->cache.notifier.caches_names &&
           !fallback_is_active(m);
}

static bool must_wait(const struct deferred *d, const struct request *r, enum deferred_need need)
{
    if (need == DEFERRED_CHANGE)
        return precedes(d, r->since_us);
    const bool needs_file = need == DEFERRED_LOOK ||
                            (need == DEFERRED_XATTRS && d->attr.has_xattrs) ||
                            may_have_changed(d, r->mount);
    return d->duty == DUTY_LEAVING ||
           (needs_file && d->is_creation && !deferred_has_failed(state_of(d)));
}

bool deferred_hold_change(struct deferred *d, struct request *r)
{
    if (!d->is_creation && !precedes(d, r->since_us))
        return false;
    deferred_park_and_commit(d, r, d->is_creation ? &d->needing : &d->held);
    return true;
}

/* A creation is left to its first write, if that can still come: its deadline is short. */
static void hold_for_name(struct deferred *d, struct request *r, enum deferred_need need)
{
    if (need == DEFERRED_CHANGE && !(d->is_creation && deferred_is_waiting(state_of(d))))
        deferred_park_and_commit(d, r, &d->held);
    else
        deferred_park(d, r, &d->held);
}

/* The opener's other threads race with it like other processes: they must see no empty value. */
static bool hold_own_read(struct request *r, const struct inode *inode)
{
    struct deferred *d = inode->pending;
    while (d && deferred_has_failed(state_of(d)))
        d = d->next;
    if (!d)
        return false;
    if (descriptor_search_hold(r, inode))
        return true;
    if (r->holder != HOLDER_YES)
        return false;
    if (r->opcode == FUSE_GETATTR) /* SEEK_END: the first write is still to come */
        d->handle->rewriter.guessed = true;
    deferred_park(d, r, &d->held);
    deferred_commit_alone(d);
    return true;
}

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino)
{
    const struct inode *inode = r->replays ? NULL : inode_find(r->mount, ino);
    if (!inode) /* as for every directory */
        return need == DEFERRED_CHANGE && deferred_hold_name(r, need, ino, "");
    bool reads_own = r->opcode == FUSE_READ && r->handle->deferred; /* also for the page cache */
    if ((need == DEFERRED_CONTENT || reads_own) && hold_own_read(r, inode))
        return true;
    for (struct deferred *d = inode->pending; d; d = d->next) {
        if (need == DEFERRED_CHANGE && deferred_hold_change(d, r))
            return true;
        if (must_wait(d, r, need)) {
            deferred_park(d, r, &d->held);
            return true;
        }
    }
    return false;
}

bool deferred_hold_name(struct request *r, enum deferred_need need, uint64_t parent,
                        const char *name)
{
    struct map_link *link = r->replays ? NULL : map_find(&r->mount->files.creations, parent);
    for (; link; link = map_next(link)) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if ((*name == '\0' || strcmp(d->name, name) == 0) && must_wait(d, r, need)) {
            hold_for_name(d, r, need);
            return true;
        }
    }
    return false;
}

static struct deferred *find_truncation(const struct request *r, enum deferred_need need,
                                        const struct deferred_paths *paths)
{
    uint64_t ino;
    for (uint32_t at = 0; paths->files && at < paths->files->bytes; at += sizeof(ino)) {
        memcpy(&ino, paths->files->data + at, sizeof(ino));
        const struct inode *inode = inode_find(r->mount, ino);
        for (struct deferred *d = inode ? inode->pending : NULL; d; d = d->next)
            if (!d->is_creation && d->handle->id.key <= paths->last_handle && must_wait(d, r, need))
                return d;
    }
    return NULL;
}

static struct deferred *find_by_paths(struct request *r, enum deferred_need need,
                                      const struct deferred_paths *paths)
{
    list_for_each_entry (struct deferred, d, &r->mount->files.leaving, of_leaving)
        if (must_wait(d, r, need))
            return d;
    map_for_each (link, &r->mount->files.creations) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if (must_wait(d, r, need) && paths->may_name(r, d->name, handle_ino(d->handle)))
            return d;
    }
    return find_truncation(r, need, paths);
}

bool deferred_hold_paths(struct request *r, enum deferred_need need,
                         const struct deferred_paths *paths)
{
    struct deferred *d = find_by_paths(r, need, paths);
    if (d)
        hold_for_name(d, r, need);
    return d != NULL;
}

struct handle *deferred_next(const struct mount *m, const struct handle *after)
{
    const struct list_link *link = after ? list_next(&m->files.pending, &after->deferred->of_mount)
                                         : list_first(&m->files.pending);
    return link ? list_entry(link, struct deferred, of_mount)->handle : NULL;
}

void deferred_precede_unlocks(struct handle *handle)
{
    deferred_index_mark(handle->deferred);
}

void deferred_precede_unlocks_by(struct mount *m, const struct descriptor *descriptor,
                                 uint64_t last_handle)
{
    const struct inode *inode = inode_find(m, inode_resolve(m, descriptor->file.ino));
    for (struct deferred *d = inode ? inode->pending : NULL; d; d = d->next) {
        const struct shared_handle handle = descriptor_search_describe(d->handle);
        if (d->handle->id.key <= last_handle && descriptor_match_is_possible(&handle, descriptor))
            deferred_precede_unlocks(d->handle);
    }
}

struct deferred_horizon deferred_horizon(const struct mount *m)
{
    return (struct deferred_horizon){.handle_id = m->counters.handle, .asked_us = clock_mono_us()};
}

static bool is_within(const struct deferred *d, struct deferred_horizon horizon)
{
    return d->handle->id.key <= horizon.handle_id && precedes(d, horizon.asked_us);
}

bool deferred_hold_creations(struct request *r, struct deferred_horizon horizon)
{
    struct map_link *link = map_find(&r->mount->files.creations, r->nodeid);
    for (; link; link = map_next(link)) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if (is_within(d, horizon)) {
            hold_for_name(d, r, DEFERRED_CHANGE);
            return true;
        }
    }
    return false;
}

static struct deferred *first_within(const struct mount *m, struct deferred_horizon horizon)
{
    list_for_each_entry (struct deferred, d, &m->files.deferred_index.before_unlocks,
                         before_unlocks)
        if (is_within(d, horizon))
            return d;
    return NULL;
}

bool deferred_await_all(struct mount *m, struct deferred_horizon horizon, struct waiter *waiter)
{
    struct deferred *d = first_within(m, horizon);
    if (!d)
        return false;
    waiters_add(&d->held, waiter);
    deferred_commit_alone(d);
    return true;
}

bool deferred_hold_commit(struct request *r)
{
    struct deferred *d = r->handle->deferred;
    if (d)
        deferred_park_and_commit(d, r, &d->needing);
    return d != NULL;
}

/* Any other process has not seen the truncation, so its fsync(2) leaves that to the first write. */
bool deferred_hold_fsync(struct request *r)
{
    const struct inode *inode = r->handle->inode;
    if (deferred_hold_commit(r))
        return true;
    if (!inode->pending)
        return false;
    if (descriptor_search_hold(r, inode))
        return true;
    return deferred_hold(r,
                         descriptor_search_found_caller(r) ? DEFERRED_CHANGE : DEFERRED_ATTRIBUTES,
                         inode->link.key);
}
