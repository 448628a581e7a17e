/* SPDX-License-Identifier: MIT */
#include "fuse/cache/moved_directories.h"

#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/nodeid.h"

enum { QUIET_US = 100 * 1000 }; /* between two changes in the old parent */

/* ---- The old name (under the notifier's lock) ---- */

static struct kernel_move *move_of(struct notifier *n, uint64_t nodeid)
{
    struct kernel_move **move = kernel_cache_move(&n->cache, nodeid);
    return move ? *move : NULL;
}

static void invalidate(struct notifier *n, struct kernel_move *move)
{
    if (move->batch || n->closing)
        return;
    struct invalidation item = notify_of_name(move->dir, move->text);
    item.spares_mounts = true;
    notify_append(n, &item);
    move->batch = notify_last_batch(n, &n->names);
    notify_wake(n);
}

struct renaming {
    uint64_t parent;
    const struct kernel_move *recorded; /* or NULL */
    struct kernel_move *move;           /* NULL: it has no further name in another parent */
};

static void copy_old_name(void *ctx, struct kernel_name name, struct kernel_name_state *state)
{
    (void)state;
    struct renaming *renaming = ctx;
    const struct kernel_move *recorded = renaming->recorded;
    if (name.dir == renaming->parent ||
        (recorded && recorded->dir == name.dir && strcmp(recorded->text, name.text) == 0))
        return;
    const size_t bytes = strlen(name.text) + 1;
    renaming->move = memory_zalloc(sizeof(*renaming->move) + bytes);
    renaming->move->dir = name.dir;
    memcpy(renaming->move->text, name.text, bytes);
}

/* If it moves a second time, the kernel may have either name, so the first is invalidated now. */
static void note_move(struct notifier *n, uint64_t nodeid, uint64_t parent)
{
    debug_assert_locked(&n->lock);
    struct renaming renaming = {.parent = parent, .recorded = move_of(n, nodeid)};
    kernel_cache_each_name(&n->cache, nodeid, copy_old_name, &renaming);
    if (!renaming.move)
        return;
    struct kernel_move **move = kernel_cache_move(&n->cache, nodeid);
    if (*move)
        invalidate(n, *move);
    memory_free(*move);
    *move = renaming.move;
}

static void forget_move(struct notifier *n, uint64_t nodeid)
{
    struct kernel_move **move = kernel_cache_move(&n->cache, nodeid);
    if (!move)
        return;
    memory_free(*move);
    *move = NULL;
}

/* False: there is nothing to wait for. */
static bool begin_wait(struct request *r, uint64_t nodeid)
{
    struct notifier *n = &r->mount->cache->notifier;
    struct kernel_move *move = move_of(n, nodeid);
    if (!move || r->caching.move.old_parent)
        return false;
    invalidate(n, move);
    if (n->names.batches >= move->batch)
        return false;
    r->caching.move.old_parent = move->dir;
    r->caching.move.batch = move->batch;
    r->caching.move.busy_us = clock_mono_us();
    return true;
}

void moved_directories_note(struct mount *m, uint64_t nodeid, uint64_t parent)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    note_move(&m->cache->notifier, nodeid, parent);
    pthread_mutex_unlock(&m->cache->notifier.lock);
}

/* ---- Waiting ---- */

/*
 * A rename may have either parent's lock. In a cached volume a creation keeps the lock after its
 * commit, until the old name has expired.
 */
static bool has_change_in_flight(const struct mount *m, uint64_t dir)
{
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if ((r->wait == REQUEST_CHANGES || cached_awaits_names(r)) &&
            (r->nodeid == dir || r->opcode == FUSE_RENAME || r->opcode == FUSE_RENAME2))
            return true;
    return false;
}

static void await_invalidation(struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t now_us = clock_mono_us();
    pthread_mutex_lock(&n->lock);
    const bool is_done = n->names.batches >= r->caching.move.batch;
    pthread_mutex_unlock(&n->lock);
    if (has_change_in_flight(r->mount, r->caching.move.old_parent))
        r->caching.move.busy_us = now_us;
    if (is_done || now_us > r->caching.move.busy_us + stretched(QUIET_US) ||
        now_us > r->since_us + stretched(MOVED_DIRECTORY_WAIT_US)) {
        flow_retry(r);
        return;
    }
    request_park(r, NULL, await_invalidation);
    waiter_poll(&r->waiter, r->mount->timers, TIMER_10_MS);
}

static bool hold(struct request *r, bool waits)
{
    if (waits)
        await_invalidation(r);
    return waits;
}

/* A thread's record in `moved` is the directory, under a key that has the new parent too. */
static uint64_t walker_of(const struct request *r)
{
    return r->caller ? request_user_walker(r, r->nodeid) ^ (uint64_t)r->caller : 0;
}

/* The repetition may also follow an ESTALE of the daemon's, as in rename_race.h. */
static bool may_be_last_try(const struct request *r, uint64_t nodeid, bool was_given)
{
    struct request_layer *layer = r->mount->requests;
    if (!r->caller)
        return was_given || last_walk_peek(&layer->rewalks, request_user_walker(r, nodeid));
    return (last_walk_take(&layer->moved, walker_of(r)) == nodeid && was_given) ||
           request_is_repeated(r);
}

bool moved_directories_hold_lookup(struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t nodeid = r->result.attr.ino | nodeid_tree(r->nodeid);
    if (!S_ISDIR(r->result.attr.mode) || r->replays || name_is_dots(r->name))
        return false;
    pthread_mutex_lock(&n->lock);
    const bool is_repeated = may_be_last_try(r, nodeid, move_of(n, nodeid));
    note_move(n, nodeid, r->nodeid);
    const struct kernel_move *move = move_of(n, nodeid);
    const bool waits =
        move && (is_repeated || notify_is_cached_locked(n, move->dir)) && begin_wait(r, nodeid);
    pthread_mutex_unlock(&n->lock);
    if (move && !waits)
        last_walk_note(&r->mount->requests->moved, walker_of(r), nodeid);
    return hold(r, waits);
}

bool moved_directories_hold_getattr(struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t nodeid = last_walk_take(&r->mount->requests->moved, walker_of(r));
    pthread_mutex_lock(&n->lock);
    if (!r->caller || r->just_looked == nodeid_ino(r->nodeid))
        forget_move(n, r->nodeid);
    const bool waits = nodeid && begin_wait(r, nodeid);
    pthread_mutex_unlock(&n->lock);
    return hold(r, waits);
}
