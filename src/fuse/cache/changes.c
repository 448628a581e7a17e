/* SPDX-License-Identifier: MIT */
#include "fuse/cache/changes.h"

#include "base/clock.h"
#include "fuse/cache/coherence.h"
#include "fuse/file/inode.h"
#include "fuse/mount_state.h"

/* Without cached names only the pages of open files matter. */
static bool outdates_pages(struct mount *m, const struct store_change *change)
{
    if (!change->data)
        return false;
    pthread_mutex_lock(&m->files.open_lock);
    struct inode *inode = inode_find(m, change->ino);
    bool is_covered = inode && change->local && coherence_take_credit(inode);
    bool has_pages = m->cache.notifier.caches_names || (inode && inode->paged);
    pthread_mutex_unlock(&m->files.open_lock);
    return has_pages && !is_covered;
}

static void invalidate_inode(struct mount *m, const struct store_change *change)
{
    if (change->kind == STORE_CHANGE_REWRITE_END || change->repeated)
        return;
    if (change->created && !change->data)
        return; /* the kernel has cached nothing of it */
    notify_take_back_cached(m, change->ino);
    if (outdates_pages(m, change))
        notify_enqueue(&m->cache.notifier,
                       (struct invalidation){.nodeid = change->ino, .pages = EXTENT_ALL});
    else if (m->cache.notifier.caches_names)
        notify_enqueue(&m->cache.notifier, (struct invalidation){.nodeid = change->ino});
}

/*
 * Absence is not cached, so only names that stood for an inode matter. The kernel follows its own
 * changes, unless they time out, which a cached volume's names do too. But it may have renamed an
 * outdated entry, whose invalidation then misses it.
 */
static void invalidate_names(struct notifier *n, const struct store_change *change)
{
    const struct kernel_name from = {change->from.dir, change->from.text};
    pthread_mutex_lock(&n->lock);
    const bool is_cached =
        notify_is_cached_locked(n, change->name.dir) || notify_is_cached_locked(n, from.dir);
    const bool moves_outdated = is_cached && change->local && store_change_is_rename(change) &&
                                !kernel_cache_has_name(&n->cache, from, change->ino);
    pthread_mutex_unlock(&n->lock);
    if (!is_cached || (change->local && !n->caches_names && !moves_outdated))
        return;
    if (change->kind == STORE_CHANGE_UNLINK || change->other || moves_outdated)
        notify_enqueue(n, notify_of_name(change->name.dir, change->name.text));
    if (store_change_is_rename(change))
        notify_enqueue(n, notify_of_name(change->from.dir, change->from.text));
}

/*
 * After a crash the store repeats changes that the kernel has seen. Invalidating their names would
 * detach newer directories from their users, so all names are checked once it has caught up.
 */
void notify_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    struct notifier *n = &m->cache.notifier;
    bool root = false;
    for (const struct store_change *change = items; change < items + count; change++) {
        if (change->ino == STORE_ROOT_INO)
            root = true;
        else if (store_change_is_of_inode(change))
            invalidate_inode(m, change);
        else if (change->index > n->inherited_index)
            invalidate_names(n, change);
    }
    pthread_mutex_lock(&n->lock);
    if (n->has_unchecked_names && store_applied_index(m->store) >= n->inherited_index)
        n->everything = true;
    n->revocations.queued = n->revocations.made;
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
    if (root)
        notify_take_back_cached(m, STORE_ROOT_INO);
}

void notify_everything(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    sizes_unsettle_all(m);
    pthread_mutex_lock(&n->lock);
    n->everything = true;
    n->revocations.queued = ++n->revocations.made;
    n->revocations.after_index = n->revocations.replaced_index = store_applied_index(m->store);
    n->revocations.replaced_us = clock_mono_us();
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
    notify_take_back_cached(m, STORE_ROOT_INO);
}
