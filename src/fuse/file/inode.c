/* SPDX-License-Identifier: MIT */
#include "fuse/file/inode.h"

#include <assert.h>

#include "base/memory.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/kept.h"
#include "fuse/nodeid.h"

struct alias {
    struct map_link link; /* in mount->files->aliases, by nodeid */
    uint64_t ino;
};

/* ---- Inodes ---- */

static struct inode *add(struct mount *m, uint64_t ino)
{
    struct inode *inode = memory_zalloc(sizeof(*inode));
    inode->mount = m;
    list_init(&inode->handles);
    list_init(&inode->orphan_changes);
    rewrite_init_inode(&inode->rewrite);
    pages_init_inode(&inode->pages);
    pthread_mutex_lock(&m->files->open_lock);
    map_insert(&m->files->inodes, ino, &inode->link);
    pthread_mutex_unlock(&m->files->open_lock);
    if (nodeid_is_in_snapshot(ino))
        browser_hold(m->browser, nodeid_snapshot(ino));
    return inode;
}

struct inode *inode_get(struct mount *m, uint64_t ino)
{
    struct inode *inode = inode_find(m, ino);
    if (!inode)
        inode = add(m, ino);
    inode->refs++;
    return inode;
}

void inode_put(struct inode *inode)
{
    struct mount *m = inode->mount;
    uint64_t ino = inode->link.key;
    if (--inode->refs > 0)
        return;
    assert(rewrite_is_unused(&inode->rewrite));
    pthread_mutex_lock(&m->files->open_lock);
    map_remove(&m->files->inodes, &inode->link);
    pages_close_inode(&inode->pages);
    pthread_mutex_unlock(&m->files->open_lock);
    m->files->paged_inodes -= inode->counted;
    list_unlink(&inode->of_paged);
    inode_set_cache(inode, 0);
    memory_free(inode);
    kept_unused(m, ino);
}

void inode_set_cache(struct inode *inode, unsigned cache)
{
    if (cache != inode->cache_number)
        epoch_set_cache(inode->mount->epoch, inode->link.key, cache);
    inode->cache_number = (uint8_t)cache;
}

void inode_note_paged(struct inode *inode)
{
    inode->paged = true;
    if (!list_is_linked(&inode->of_paged))
        list_push_back(&inode->mount->files->newly_paged, &inode->of_paged);
    if (!inode->counted && !inode->shared_memory) {
        inode->counted = true;
        inode->mount->files->paged_inodes++;
    }
}

void inode_note_named(struct mount *m, uint64_t ino)
{
    struct inode *inode = inode_find(m, ino);
    if (inode)
        inode->named_index = store_applied_index(m->store);
}

void inode_note_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    pthread_mutex_lock(&m->files->open_lock);
    for (const struct store_change *item = items; item < items + count; item++) {
        const bool is_content = item->data || item->kind == STORE_CHANGE_WRITE; /* a new size too */
        struct inode *inode = is_content ? inode_find(m, item->ino) : NULL;
        if (!inode)
            continue;
        if (item->attr.ino) {
            inode->changed_version = item->attr.version;
            if (!item->local)
                inode->remote_version = item->attr.version;
            writeback_note_size(&inode->writeback, item->emptied ? 0 : item->attr.size_bytes);
        }
        if (item->emptied && !item->local)
            txn_replacements_note(m, item->ino, item->emptied);
        rewrite_note_change(&inode->rewrite, item);
    }
    pthread_mutex_unlock(&m->files->open_lock);
}

/* ---- Aliases ---- */

static struct alias *find_alias(struct mount *m, uint64_t nodeid)
{
    return map_entry(map_find(&m->files->aliases, nodeid), struct alias, link);
}

uint64_t inode_resolve(struct mount *m, uint64_t nodeid)
{
    uint64_t ino = nodeid_ino(nodeid);
    struct alias *alias = find_alias(m, ino);
    return alias ? alias->ino : ino;
}

void inode_add_alias(struct mount *m, uint64_t nodeid, uint64_t ino)
{
    assert(!find_alias(m, nodeid));
    struct alias *alias = memory_alloc(sizeof(*alias));
    alias->ino = ino;
    pthread_mutex_lock(&m->files->open_lock);
    map_insert(&m->files->aliases, nodeid, &alias->link);
    pthread_mutex_unlock(&m->files->open_lock);
}

void inode_remove_alias(struct mount *m, uint64_t nodeid)
{
    struct alias *alias = find_alias(m, nodeid);
    if (!alias)
        return;
    pthread_mutex_lock(&m->files->open_lock);
    map_remove(&m->files->aliases, &alias->link);
    pthread_mutex_unlock(&m->files->open_lock);
    memory_free(alias);
}

void inode_save_aliases(struct mount *m, struct handover *h)
{
    map_for_each (link, &m->files->aliases) {
        const struct handover_alias record = {.nodeid = link->key,
                                              .ino = map_entry(link, struct alias, link)->ino};
        handover_add(h, HANDOVER_ALIAS, record);
    }
}

void inode_restore_aliases(struct mount *m, const struct handover *h)
{
    struct handover_alias alias;
    handover_for_each (cursor, h, HANDOVER_ALIAS, alias)
        inode_add_alias(m, alias.nodeid, alias.ino);
}
