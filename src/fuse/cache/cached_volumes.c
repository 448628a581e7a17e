/* SPDX-License-Identifier: MIT */
#include "fuse/cache/cached_volumes.h"

#include <fcntl.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/layer.h"
#include "fuse/caller/system_call.h"
#include "fuse/nodeid.h"
#include "store/volumes.h"

enum {
    EXPIRED_US = CACHED_NAME_US + 100 * 1000, /* the kernel rounds a timeout up */
    SLOW_US = CACHED_NAME_US / 2,
    RESTLESS_US = 3 * CACHED_NAME_US,
    STUCK_US = 100 * 1000,
    POLL_FAST_US = 20 * 1000,
};

/* Whether the request's walk may have used what a change at this time has outdated. */
static bool is_soon_after(const struct request *r, uint64_t changed_us)
{
    return changed_us && r->since_us < changed_us + EXPIRED_US;
}

/* Under the lock. Changes before `current_us` do not count. */
static bool is_beneath_outdated(const struct request *r, const struct kernel_paths *paths,
                                uint64_t nodeid, uint64_t current_us)
{
    return is_soon_after(r, paths->moved_us) && paths->moved_us >= current_us &&
           kernel_cache_is_outdated_above(&r->mount->cache->notifier.cache, nodeid,
                                          max_of(r->since_us - EXPIRED_US + 1, current_us) - 1);
}

/* ---- Which volume an inode is in ---- */

void cached_begin(struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    const uint32_t version = store_cached_version(r->mount->store);
    if (!(version || n->cache.had_volumes) || n->caches_names || r->replays ||
        nodeid_tree(r->nodeid))
        return;
    pthread_mutex_lock(&n->lock);
    const struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    r->caching.lacks_volume = v && v->version != version;
    r->caching.cached_at =
        v && v->is_cached && !r->caching.lacks_volume ? store_applied_index(r->mount->store) : 0;
    /* A walk that has waited for the node to catch up may outlast the second after a change. */
    struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    if (paths && clock_mono_us() > r->since_us + SLOW_US &&
        is_soon_after(r, max_of(paths->outdated_us, n->revocations.replaced_us)))
        paths->diverted_us = clock_mono_us();
    pthread_mutex_unlock(&n->lock);
}

/* After an error the volume stays unknown, and nothing is cached. */
int cached_find_volume(const struct request *r, struct query_result *result)
{
    struct store_volume volume = {0};
    if (!r->caching.lacks_volume || !S_ISDIR(result->attr.mode))
        return 0;
    struct kernel_volume found = {.version = store_cached_version(r->store)};
    const int status = store_volume_of(r->store, r->ino, &volume);
    found.id = volume.id;
    found.is_cached = volume.is_cached;
    if (status == 0 || status == -ENOENT)
        result->value = buf_copy(&found, sizeof(found));
    return status == -EAGAIN ? status : 0;
}

void cached_note_volume(const struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    struct kernel_volume found;
    if (!r->result.value)
        return;
    memcpy(&found, r->result.value->data, sizeof(found));
    pthread_mutex_lock(&n->lock);
    kernel_cache_set_volume(&n->cache, r->nodeid, found);
    pthread_mutex_unlock(&n->lock);
}

/* Outside cached volumes, a directory that is not new may be the root of one. */
void cached_inherit(const struct request *r, uint64_t nodeid, uint32_t mode)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    if (v && (v->is_cached ? r->caching.cached_at != 0 : !S_ISDIR(mode) || r->opcode == FUSE_MKDIR))
        kernel_cache_set_volume(&n->cache, nodeid, *v);
    struct kernel_paths *paths = S_ISLNK(mode) ? kernel_cache_paths(&n->cache, r->nodeid) : NULL;
    if (paths)
        kernel_cache_note_link(&n->cache, nodeid);
    if (paths &&
        is_beneath_outdated(r, paths, nodeid, 0)) /* its directory's move did not know it */
        paths->diverted_us = clock_mono_us();
    pthread_mutex_unlock(&n->lock);
}

/* ---- Answers ---- */

static double rest_of_second(const struct request *r)
{
    const uint64_t age_us = clock_mono_us() - r->since_us;
    return age_us < CACHED_NAME_US ? (double)(CACHED_NAME_US - age_us) / 1e6 : 0;
}

double cached_timeout(const struct request *r)
{
    return r->caching.cached_at && notify_is_cached(r->mount, r->nodeid) ? rest_of_second(r) : 0;
}

/* Files share their directory's. Other names lead on, and would uncache too much with them. */
static uint64_t *restless_us_of(struct kernel_cache *cache, struct kernel_name name, uint32_t mode)
{
    name.text = S_ISDIR(mode) || S_ISLNK(mode) ? name.text : "";
    return &cache->restless_us[kernel_name_hash(name) % KERNEL_RESTLESS_SLOTS];
}

/* Each creation may wait for new outdated names, while the invalidation waits behind all of them.
 */
static bool is_stuck(struct mount *m, const struct kernel_paths *paths)
{
    const uint64_t since_us = m->requests->watchdog.notify_since_us[WATCHDOG_NAMES];
    return paths->outdated.batch > m->cache->notifier.names.batches && since_us &&
           clock_mono_us() > since_us + STUCK_US;
}

/* A name's removal since the query may have found no inode to mark as outdated. */
double cached_name_timeout(const struct request *r, struct kernel_name name, uint32_t mode)
{
    struct notifier *n = &r->mount->cache->notifier;
    debug_assert_locked(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const uint64_t restless_us = *restless_us_of(&n->cache, name, mode);
    const bool is_restless = restless_us && clock_mono_us() < restless_us + RESTLESS_US;
    const bool lasts = paths && paths->unnamed_index <= r->caching.cached_at;
    return lasts && !is_restless && !is_stuck(r->mount, paths) ? rest_of_second(r) : 0;
}

/* ---- Changes ---- */

/* A name that has expired counts too: a walk may have used it while this daemon stood still. */
static void note_removal(struct kernel_cache *cache, const struct store_name *removed, uint64_t ino,
                         uint32_t mode)
{
    const struct kernel_name name = {removed->dir, removed->text};
    const struct kernel_name_state *state = notify_state_of(cache, name, ino);
    struct kernel_paths *paths = kernel_cache_paths(cache, name.dir);
    struct kernel_volume *v = kernel_cache_volume(cache, ino);
    const uint64_t now_us = clock_mono_us();
    if (!paths || !state)
        return;
    *restless_us_of(cache, name, mode) = now_us;
    if (!v || !state->expires_us)
        return;
    paths->outdated_us = v->outdated_us = now_us;
    if (S_ISDIR(mode))
        paths->moved_us = now_us;
    if (S_ISLNK(mode) || v->has_link)
        paths->diverted_us = now_us;
}

void cached_note_change(struct kernel_cache *cache, const struct store_change *change)
{
    const bool renames = store_change_is_rename(change);
    if (change->local || !cache->had_volumes)
        return;
    if (S_ISREG(change->attr.mode) && change->attr.version >= change->index &&
        kernel_cache_paths(cache, change->ino))
        kernel_cache_volume(cache, change->ino)->written_us = clock_mono_us();
    if (!renames && change->kind != STORE_CHANGE_UNLINK)
        return;
    note_removal(cache, renames ? &change->from : &change->name, change->ino, change->attr.mode);
    if (change->other)
        note_removal(cache, &change->name, change->other, change->other_mode);
    struct kernel_paths *paths = kernel_cache_paths(cache, change->name.dir);
    paths = paths ? paths : kernel_cache_paths(cache, change->from.dir);
    if (paths)
        paths->unnamed_index = change->index;
}

/* ---- New names ---- */

static void prolong(struct name_wait *wait, const struct notifier *n, uint64_t until_us)
{
    *wait = (struct name_wait){notify_last_batch(n, &n->names), max_of(wait->until_us, until_us)};
}

void cached_note_invalidation(struct notifier *n, const struct invalidation *item)
{
    pthread_mutex_lock(&n->lock);
    struct kernel_paths *paths = kernel_cache_paths(&n->cache, item->nodeid);
    if (paths)
        prolong(&paths->outdated, n, item->expires_us);
    prolong(&n->outdated, n, item->expires_us);
    pthread_mutex_unlock(&n->lock);
}

/* The request is not parked, which would let a restart serve it afresh. */
static void poll_names(struct waiter *waiter, int status)
{
    (void)status;
    struct request *r = map_entry(waiter, struct request, waiter);
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t now_us = clock_mono_us();
    pthread_mutex_lock(&n->lock);
    const bool is_done =
        n->names.batches >= r->caching.name_wait.batch || now_us >= r->caching.name_wait.until_us;
    pthread_mutex_unlock(&n->lock);
    if (is_done)
        flow_resume(r);
    else
        waiter_poll(waiter, r->mount->timers,
                    now_us < r->since_us + POLL_FAST_US ? TIMER_150_US : TIMER_10_MS);
}

/* After a restart or a snapshot, any name may be outdated. */
static void await_names(struct request *r, bool of_all_volumes)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    if (!n->cache.had_volumes || r->replays) {
        flow_resume(r);
        return;
    }
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const struct name_wait *wait = of_all_volumes ? &n->outdated : paths ? &paths->outdated : NULL;
    const uint64_t replaced_until_us = n->revocations.replaced_us + CACHED_LATEST_US;
    r->caching.name_wait = wait ? *wait : (struct name_wait){0};
    if (wait && clock_mono_us() < replaced_until_us)
        prolong(&r->caching.name_wait, n, replaced_until_us);
    pthread_mutex_unlock(&n->lock);
    r->waiter.resume = poll_names;
    poll_names(&r->waiter, 0);
}

void cached_await_names(struct request *r)
{
    await_names(r, false);
}

void cached_await_all_names(struct request *r)
{
    await_names(r, true);
}

bool cached_awaits_names(const struct request *r)
{
    return r->waiter.resume == poll_names;
}

/* ---- Opens ---- */

/* Its record in `rewalks` is a time: the thread's walks show all changes from before that. */
static uint64_t walker_in(const struct request *r, const struct kernel_paths *paths)
{
    const uint64_t slot = (uint64_t)(paths - r->mount->cache->notifier.cache.paths);
    return (slot + 1) << 32 | (uint32_t)r->caller;
}

/* Under the lock. A slow walk prolongs `diverted_us`, but changes no name. */
static bool is_outdated(const struct request *r, const struct kernel_paths *paths)
{
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t current_us = last_walk_peek(&r->mount->requests->rewalks, walker_in(r, paths));
    const uint64_t own_us = kernel_cache_volume(&n->cache, r->nodeid)->outdated_us;
    const uint64_t all_us = max_of(paths->closed_us, n->revocations.replaced_us);
    const uint64_t doubted_us = max_of(all_us, max_of(paths->diverted_us, own_us));
    const uint64_t changed_us = max_of(all_us, paths->outdated_us);
    return (is_soon_after(r, doubted_us) && min_of(doubted_us, changed_us) >= current_us) ||
           is_beneath_outdated(r, paths, r->nodeid, current_us);
}

bool cached_may_mislead(const struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    if (!n->cache.had_volumes || r->replays)
        return false;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const bool misleads = paths && is_outdated(r, paths);
    pthread_mutex_unlock(&n->lock);
    return misleads;
}

/* Root passes any directory, and scanners and overlayfs usually open as root. */
static bool may_have_trespassed(const struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const bool is_closed = paths && is_soon_after(r, paths->closed_us);
    pthread_mutex_unlock(&n->lock);
    return is_closed && fuse_req_ctx(r->fuse)->uid != 0;
}

/*
 * Whether this is not the open that a call with these flags asks for. Before overlayfs writes or
 * creates a file, it opens the lower one and its parents for reading, each several times.
 */
static bool is_copy_up(const struct request *r, int call_flags)
{
    const int changes = O_ACCMODE | O_TRUNC;
    if (r->opcode == FUSE_OPENDIR)
        return call_flags & (changes | O_CREAT);
    return (call_flags & changes) && !(r->fi.flags & changes);
}

/* Once the outdated names are gone, the thread's further opens need no repetition. */
static void repeat_only_this(struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    if (paths)
        last_walk_note(&r->mount->requests->rewalks, walker_in(r, paths),
                       n->applying_us ? n->applying_us : clock_mono_us());
    pthread_mutex_unlock(&n->lock);
    r->caching.is_misled = true;
    cached_await_names(r);
}

static void on_call(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    const bool may_copy_up = call.may_open && is_copy_up(r, call.open_flags);
    r->is_submitted = call.submits;
    if (call.is_hidden) {
        r->caching.is_misled = may_have_trespassed(r);
    } else if (may_copy_up && call.open_flags == OPEN_FLAGS_UNKNOWN) {
        repeat_only_this(r);
        return;
    } else {
        r->caching.is_misled = call.may_open && !may_copy_up;
    }
    flow_resume(r);
}

void cached_check_open(struct request *r)
{
    r->caching.is_misled = false;
    if (r->status < 0 || !cached_may_mislead(r))
        flow_resume(r);
    else if (r->caller)
        system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_call, r);
    else
        on_call(r, (struct system_call){.is_hidden = true});
}

bool cached_may_have_old_size(const struct request *r)
{
    debug_assert_thread("loop");
    struct notifier *n = &r->mount->cache->notifier;
    if (!n->cache.had_volumes || r->replays)
        return false;
    pthread_mutex_lock(&n->lock);
    const bool is_old =
        kernel_cache_paths(&n->cache, r->nodeid) &&
        is_soon_after(r, max_of(kernel_cache_volume(&n->cache, r->nodeid)->written_us,
                                n->revocations.replaced_us));
    pthread_mutex_unlock(&n->lock);
    return is_old;
}
