/* SPDX-License-Identifier: MIT */
/*
 * deferred_wait.c - holds a request until the deferred changes that precede it are committed.
 *
 * A request that looks waits only for a closed file's change. One that changes something
 * also starts the commit.
 */
#include <string.h>

#include "base/clock.h"
#include "fuse/rewrite/deferred_change.h"
#include "fuse/rewrite/descriptor_match.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/rewrite/layer.h"

/* A truncation may be queued behind other nodes' rewrites. */
void deferred_park(struct deferred *d, struct request *r, struct list *queue)
{
    request_park_in_line(r, queue, &d->handle->inode->rewrite.progress, flow_retry);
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

static bool must_wait(const struct deferred *d, const struct request *r, enum deferred_need need)
{
    if (need == DEFERRED_CHANGE)
        return precedes(d, r->since_us);
    return d->duty == DUTY_LEAVING || (d->creation && !deferred_has_failed(state_of(d)));
}

bool deferred_hold_change(struct deferred *d, struct request *r)
{
    if (!precedes(d, r->since_us))
        return false;
    deferred_park_and_commit(d, r, &d->held);
    return true;
}

/* The opener's other threads race with it like other processes: they must see no empty value. */
static bool hold_own_read(struct request *r, const struct inode *inode)
{
    struct deferred *d = inode->rewrite.pending;
    while (d && deferred_has_failed(state_of(d)))
        d = d->next;
    if (!d)
        return false;
    if (descriptor_search_hold(r, inode))
        return true;
    if (r->holder != HOLDER_YES)
        return false;
    if (r->opcode == FUSE_GETATTR) /* SEEK_END: the first write is still to come */
        d->handle->rewrite.rewriter.guessed = true;
    deferred_park(d, r, &d->held);
    deferred_commit_alone(d);
    return true;
}

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino)
{
    const struct inode *inode = r->replays ? NULL : inode_find(r->mount, ino);
    if (!inode)
        return false;
    bool reads_own =
        r->opcode == FUSE_READ && r->handle->rewrite.deferred; /* also for the page cache */
    if ((need == DEFERRED_CONTENT || reads_own) && hold_own_read(r, inode))
        return true;
    for (struct deferred *d = inode->rewrite.pending; d; d = d->next) {
        if (need == DEFERRED_CHANGE && deferred_hold_change(d, r))
            return true;
        if (must_wait(d, r, need)) {
            deferred_park(d, r, &d->held);
            return true;
        }
    }
    return false;
}

static struct deferred *find_among(const struct request *r, enum deferred_need need,
                                   const struct buf *files, uint64_t last_handle)
{
    list_for_each_entry (struct deferred, d, &r->mount->rewrites->leaving, of_leaving)
        if (must_wait(d, r, need))
            return d;
    uint64_t ino;
    for (uint32_t at = 0; files && at < files->bytes; at += sizeof(ino)) {
        memcpy(&ino, files->data + at, sizeof(ino));
        const struct inode *inode = inode_find(r->mount, ino);
        for (struct deferred *d = inode ? inode->rewrite.pending : NULL; d; d = d->next)
            if (d->handle->id.key <= last_handle && must_wait(d, r, need))
                return d;
    }
    return NULL;
}

bool deferred_hold_files(struct request *r, enum deferred_need need, const struct buf *files,
                         uint64_t last_handle)
{
    struct deferred *d = find_among(r, need, files, last_handle);
    if (d && need == DEFERRED_CHANGE)
        deferred_park_and_commit(d, r, &d->held);
    else if (d)
        deferred_park(d, r, &d->held);
    return d != NULL;
}

struct handle *deferred_next(const struct mount *m, const struct handle *after)
{
    const struct list_link *link =
        after ? list_next(&m->rewrites->pending, &after->rewrite.deferred->of_mount)
              : list_first(&m->rewrites->pending);
    return link ? list_entry(link, struct deferred, of_mount)->handle : NULL;
}

void deferred_precede_unlocks(struct handle *handle)
{
    deferred_index_mark(handle->rewrite.deferred);
}

void deferred_precede_unlocks_by(struct mount *m, const struct descriptor *descriptor,
                                 uint64_t last_handle)
{
    const struct inode *inode = inode_find(m, inode_resolve(m, descriptor->file.ino));
    for (struct deferred *d = inode ? inode->rewrite.pending : NULL; d; d = d->next) {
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

static struct deferred *first_within(const struct mount *m, struct deferred_horizon horizon)
{
    list_for_each_entry (struct deferred, d, &m->rewrites->deferred_index.before_unlocks,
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
    struct deferred *d = r->handle->rewrite.deferred;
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
    if (!inode->rewrite.pending)
        return false;
    if (descriptor_search_hold(r, inode))
        return true;
    return deferred_hold(r, descriptor_search_found_caller(r) ? DEFERRED_CHANGE : DEFERRED_LOOK,
                         inode->link.key);
}
