/* SPDX-License-Identifier: MIT */
#include "fuse/cache/change_invalidation.h"

#include "base/clock.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/rename_source.h"
#include "fuse/file/inode.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/mount_state.h"
#include "fuse/pages/coherence.h"
#include "fuse/pages/size_refresh.h"

/* Without cached names only the pages of open files matter. */
static bool outdates_pages(struct mount *m, const struct store_change *change)
{
    if (!change->data)
        return false;
    pthread_mutex_lock(&m->files->open_lock);
    struct inode *inode = inode_find(m, change->ino);
    bool is_covered = inode && change->local && coherence_take_credit(inode);
    bool has_pages = m->cache->notifier.caches_names || (inode && inode->paged);
    pthread_mutex_unlock(&m->files->open_lock);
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
        notify_enqueue(&m->cache->notifier,
                       (struct invalidation){.nodeid = change->ino, .pages = EXTENT_ALL});
    else if (m->cache->notifier.caches_names)
        notify_enqueue(&m->cache->notifier, (struct invalidation){.nodeid = change->ino});
}

/* In a cached volume it is needless once the entry, which the kernel had as `known`, has expired.
 */
static void invalidate_name(struct notifier *n, const struct store_name *name,
                            const struct store_name *known, uint64_t ino)
{
    struct invalidation item = notify_of_name(name->dir, name->text);
    pthread_mutex_lock(&n->lock);
    const struct kernel_name_state *state =
        notify_state_of(&n->cache, (struct kernel_name){known->dir, known->text}, ino);
    item.expires_us = state && !n->caches_names ? state->expires_us : 0;
    pthread_mutex_unlock(&n->lock);
    if (n->caches_names) {
        notify_enqueue(n, item);
    } else if (item.expires_us > clock_mono_us()) {
        notify_enqueue(n, item);
        cached_note_invalidation(n, &item);
    }
}

/*
 * Absence is not cached, so only names that stood for an inode matter. The kernel follows its own
 * changes, unless they time out, which a cached volume's names do too. But it may have renamed an
 * outdated entry, whose invalidation then misses it.
 */
static void invalidate_names(struct notifier *n, const struct store_change *change)
{
    const bool renames = store_change_is_rename(change);
    const struct store_name *old = renames ? &change->from : &change->name;
    const struct kernel_name from = {old->dir, old->text};
    pthread_mutex_lock(&n->lock);
    const struct kernel_name_state *state = kernel_cache_name_state(&n->cache, from);
    const bool is_cached =
        notify_is_cached_locked(n, change->name.dir) || notify_is_cached_locked(n, from.dir);
    const bool is_followed = change->local && (!n->caches_names || (state && state->is_changing));
    const bool moves_outdated =
        change->local && renames && !kernel_cache_has_name(&n->cache, from, change->ino);
    const bool swaps_outdated =
        change->local && change->kind == STORE_CHANGE_EXCHANGE &&
        !kernel_cache_has_name(&n->cache, (struct kernel_name){change->name.dir, change->name.text},
                               change->other);
    pthread_mutex_unlock(&n->lock);
    if (!is_cached || change->buffered) /* the kernel has followed it, and perhaps later ones */
        return;
    if (swaps_outdated)
        invalidate_name(n, old, &change->name, change->other);
    if ((renames || change->kind == STORE_CHANGE_UNLINK) && (!is_followed || moves_outdated))
        invalidate_name(n, old, old, change->ino);
    if (moves_outdated)
        invalidate_name(n, &change->name, old, change->ino);
    else if (change->other && !is_followed)
        invalidate_name(n, &change->name, &change->name, change->other);
}

/*
 * After a crash the store repeats changes that the kernel has seen. Invalidating their names would
 * detach newer directories from their users, so all names are checked once it has caught up.
 */
void notify_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    struct notifier *n = &m->cache->notifier;
    bool root = false;
    pthread_mutex_lock(&n->lock);
    for (const struct store_change *change = items; change < items + count; change++)
        rename_source_note_visible(&n->cache, change);
    pthread_mutex_unlock(&n->lock);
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
        n->names.everything = true;
    n->applying_us = 0;
    n->revocations.queued = n->revocations.made;
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
    if (root)
        notify_take_back_cached(m, STORE_ROOT_INO);
}

void notify_everything(struct mount *m)
{
    struct notifier *n = &m->cache->notifier;
    size_refresh_unsettle_all(m);
    pthread_mutex_lock(&n->lock);
    n->inodes.everything = n->names.everything = true;
    n->revocations.queued = ++n->revocations.made;
    n->revocations.after_index = n->revocations.replaced_index = store_applied_index(m->store);
    n->revocations.replaced_us = clock_mono_us();
    kernel_cache_suspect_all(&n->cache);
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
    notify_take_back_cached(m, STORE_ROOT_INO);
}

void notify_trust_names(struct mount *m, bool trusts)
{
    m->cache->notifier.inherited_index = trusts ? UINT64_MAX : m->ledger_updates->inherited_index;
    if (!trusts)
        notify_everything(m);
}
