/* SPDX-License-Identifier: MIT */
#include "fuse/cache/entry_timeouts.h"

#include <errno.h>

#include "base/clock.h"
#include "base/rare.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/late_names.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/prune.h"
#include "fuse/cache/rename_source.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/file/inode.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"

enum { CACHE_SECONDS = 24 * 3600 };

/* ---- What the kernel is told ---- */

double notify_entry_timeout(const struct request *r, const char *name, uint64_t nodeid,
                            uint32_t mode)
{
    struct notifier *n = &r->mount->cache->notifier;
    const struct kernel_name entry = {r->nodeid, name};
    if (r->replays || nodeid_is_local(r->nodeid) || name_is_dots(name))
        return 0;
    if (!n->caches_names)
        cached_inherit(r, nodeid, mode);
    pthread_mutex_lock(&n->lock);
    struct kernel_name_state *state = kernel_cache_name_state(&n->cache, entry);
    if (state)
        state->is_dropped = false;
    const bool is_taken = rename_source_is_taken(&n->cache, entry, r->since_us);
    /* The name may have gone between its query and its record, and so was never doubted. */
    if (is_taken || r->since_us <= n->revocations.replaced_us)
        kernel_cache_suspect_inode(&n->cache, nodeid);
    const bool lasts = !late_names_note_entry(n, entry, S_ISDIR(mode)) && state &&
                       (n->caches_names ? !is_taken : r->caching.cached_at != 0) &&
                       !rename_source_has_old_name(&n->cache, entry, nodeid);
    const double timeout_s = !lasts            ? 0
                             : n->caches_names ? CACHE_SECONDS
                                               : cached_name_timeout(r, entry, mode);
    if (lasts && timeout_s > 0)
        state->expires_us = n->caches_names ? UINT64_MAX : clock_mono_us() + CACHED_LATEST_US;
    else if (state && state->expires_us < r->since_us)
        state->expires_us = 0;
    pthread_mutex_unlock(&n->lock);
    return timeout_s;
}

/* Under the lock: the cache had `before` inodes. */
static void count_inodes(struct mount *m, size_t before)
{
    debug_assert_locked(&m->cache->notifier.lock);
    struct notifier *n = &m->cache->notifier;
    size_t count = m->requests->op_stats.kernel_inodes = n->cache.inodes.count;
    if (count <= PRUNE_KEPT)
        n->prune_due = 0;
    else if (n->prunes && count > before)
        n->prune_due += PRUNE_PER_INODE;
    if (n->prunes && count > before && rare(RARE_PRUNE))
        n->prune_due = PRUNE_BATCH;
    if (n->prune_due >= PRUNE_BATCH)
        pthread_cond_signal(&n->inodes.added);
}

bool notify_told(struct mount *m, uint64_t parent, const char *name, uint64_t nodeid, bool is_dir,
                 bool unless_leaving)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    uint64_t ino = nodeid_ino(nodeid);
    bool named = *name && !name_is_dots(name);
    pthread_mutex_lock(&n->lock);
    bool told = !unless_leaving || !leaving_inodes_has(&n->leaving, m->store, ino, clock_mono_us());
    size_t before = n->cache.inodes.count;
    if (told)
        kernel_cache_add(&n->cache, nodeid, is_dir,
                         (struct kernel_name){parent, named ? name : NULL});
    count_inodes(m, before);
    pthread_mutex_unlock(&n->lock);
    return told;
}

void notify_forgotten(struct mount *m, uint64_t nodeid, uint64_t lookups)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    size_t before = n->cache.inodes.count;
    const bool may_be_revived = m->epoch->caches.count && kernel_cache_has(&n->cache, nodeid) &&
                                S_ISDIR(kernel_cache_type(&n->cache, nodeid));
    kernel_cache_forget(&n->cache, nodeid, lookups);
    const bool is_gone = n->cache.inodes.count < before;
    if (is_gone)
        notify_cancel_drop(n, nodeid);
    count_inodes(m, before);
    pthread_mutex_unlock(&n->lock);
    if (is_gone && may_be_revived)
        epoch_set_cache(m->epoch, nodeid, 0);
}

void notify_record_index(struct mount *m, uint64_t ino, uint64_t index, bool replaces)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    kernel_cache_record_index(&m->cache->notifier.cache, ino, index, replaces);
    pthread_mutex_unlock(&m->cache->notifier.lock);
}

void notify_begin_change(struct mount *m, struct kernel_name name)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    struct kernel_name_state *state = kernel_cache_suspect(&n->cache, name);
    if (state)
        state->is_changing = true;
    pthread_mutex_unlock(&n->lock);
}

/* It may have been applied a moment ago. A cached volume's names expire by themselves. */
void notify_fail_change(struct mount *m, struct kernel_name name, int status)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    struct kernel_name_state *state = kernel_cache_name_state(&n->cache, name);
    if (state)
        state->is_changing = false;
    if (state && n->caches_names && !n->closing && (status == -ETIMEDOUT || status == -EINTR)) {
        const struct invalidation item = notify_of_name(name.dir, name.text);
        notify_append(n, &item);
        notify_wake(n);
    }
    pthread_mutex_unlock(&n->lock);
}

static void find_changing(void *ctx, struct kernel_name name, struct kernel_name_state *state)
{
    (void)name;
    if (state->is_changing)
        *(struct kernel_name_state **)ctx = state;
}

struct kernel_name_state *notify_state_of(struct kernel_cache *cache, struct kernel_name name,
                                          uint64_t ino)
{
    struct kernel_name_state *state = kernel_cache_name_state(cache, name);
    if (!kernel_cache_has_name(cache, name, ino))
        kernel_cache_each_name(cache, ino, find_changing, (void *)&state);
    return state;
}

void notify_unlinked(struct mount *m, struct kernel_name name)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    kernel_cache_unlink(&n->cache, name);
    pthread_mutex_unlock(&n->lock);
}

void notify_renamed(struct mount *m, struct kernel_name from, struct kernel_name to, bool exchange)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    kernel_cache_rename(&n->cache, from, to, exchange);
    pthread_mutex_unlock(&n->lock);
}

bool notify_holds(struct mount *m, uint64_t ino)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    bool holds =
        kernel_cache_has(&n->cache, ino) || kernel_cache_has(&n->cache, NODEID_LOCAL | ino);
    if (!holds)
        leaving_inodes_add(&n->leaving, m->store, ino, clock_mono_us());
    pthread_mutex_unlock(&n->lock);
    return holds;
}

/* False if the kernel has just been told to forget attributes, which the store still shows. */
static bool note_attributes(struct notifier *n, uint64_t nodeid, const struct store_attr *attr)
{
    pthread_mutex_lock(&n->lock);
    kernel_cache_set_access(&n->cache, nodeid, attr);
    bool lasting = n->revocations.queued == n->revocations.made;
    pthread_mutex_unlock(&n->lock);
    return lasting;
}

static bool has_writer(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (handle_writes(h))
            return true;
    return false;
}

/* Not of what only this node has: a pending change, an alias, a private copy. */
double notify_attr_timeout(const struct request *r)
{
    struct mount *m = r->mount;
    const struct store_attr *attr = &r->result.attr;
    const uint64_t nodeid = r->nodeid;
    const bool caches_names = notify_is_cached(m, nodeid);
    if (caches_names && !note_attributes(&m->cache->notifier, nodeid, attr))
        return 0;
    if (nodeid == STORE_ROOT_INO)
        return CACHE_SECONDS;
    if (!caches_names || nodeid != attr->ino || attr->nlink == 0)
        return 0;
    const struct inode *inode = inode_find(m, nodeid);
    if (inode && deferred_is_any_pending(&inode->rewrite))
        return 0;
    if (m->cache->notifier.caches_names)
        return CACHE_SECONDS;
    /* A write after SEEK_END to a stale size would destroy other nodes' appends. */
    return inode && has_writer(inode) ? 0 : cached_timeout(r);
}

/* ---- Names that leave the tree ---- */

void notify_drop_names(struct mount *m, uint64_t ino)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    notify_queue_drop(n, ino);
    notify_queue_drop(n, NODEID_LOCAL | ino);
    pthread_mutex_unlock(&n->lock);
}

void notify_snapshot_removed(struct mount *m, const char *name)
{
    struct notifier *n = &m->cache->notifier;
    struct invalidation item = notify_of_name(NODEID_SNAPSHOTS, name);
    pthread_mutex_lock(&n->lock);
    notify_append(n, &item);
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
}

/* ---- The end of an epoch ---- */

void notify_list_directories(struct mount *m, kernel_cache_each_fn *each, void *ctx)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    kernel_cache_list_directories(&m->cache->notifier.cache, each, ctx);
    pthread_mutex_unlock(&m->cache->notifier.lock);
}

void notify_list_all_directories(struct mount *m, struct array *inos)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    map_for_each (link, &n->cache.inodes)
        if (!nodeid_tree(link->key) && S_ISDIR(kernel_cache_type(&n->cache, link->key)))
            array_append(inos, &link->key, sizeof(link->key));
    pthread_mutex_unlock(&n->lock);
}

static bool is_any_name(const char *name)
{
    (void)name;
    return true;
}

bool notify_has_name(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    const bool has_name = kernel_cache_any_name(&m->cache->notifier.cache, ino, is_any_name);
    pthread_mutex_unlock(&m->cache->notifier.lock);
    return has_name;
}

struct forgetting {
    struct mount *mount;
    const struct map *carried;
    struct array *stale;
};

/* Names in a stale directory cannot be reached without its attributes. */
static void invalidate_stale(void *ctx, uint64_t nodeid, struct kernel_name name)
{
    const struct forgetting *f = ctx;
    struct notifier *n = &f->mount->cache->notifier;
    if (!name.text) {
        const struct stale_inode inode = {nodeid, epoch_kernel_id(f->mount, nodeid),
                                          kernel_cache_type(&n->cache, nodeid)};
        array_append(f->stale, &inode, sizeof(inode));
        notify_take_back_attributes(f->mount, nodeid);
    } else if (n->caches_names && (name.dir == STORE_ROOT_INO || map_find(f->carried, name.dir))) {
        const struct invalidation item = notify_of_name(name.dir, name.text);
        notify_append(n, &item);
    }
}

void notify_forget_all_but(struct mount *m, const struct map *carried, struct array *stale)
{
    debug_assert_thread("loop");
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    n->inherited_index = 0;
    size_t before = n->cache.inodes.count;
    kernel_cache_forget_all_but(&n->cache, carried, invalidate_stale,
                                &(struct forgetting){m, carried, stale});
    count_inodes(m, before);
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
}
