/* SPDX-License-Identifier: MIT */
#include "fuse/file/inode.h"

#include <assert.h>

#include "base/memory.h"
#include "fuse/cache/layer.h"
#include "fuse/epoch.h"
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
    list_init(&inode->behind_emptying);
    list_init(&inode->rewriters);
    list_init(&inode->openers);
    list_init(&inode->claims);
    list_init(&inode->readers);
    list_init(&inode->size.settlings);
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
    assert(!inode->pending && !inode->ending && list_is_empty(&inode->rewriters));
    assert(list_is_empty(&inode->openers) && list_is_empty(&inode->claims) && !inode->reader_count);
    pthread_mutex_lock(&m->files->open_lock);
    map_remove(&m->files->inodes, &inode->link);
    list_unlink(&inode->push.of_due);
    pthread_mutex_unlock(&m->files->open_lock);
    m->cache->paged_inodes -= inode->counted;
    list_unlink(&inode->of_paged);
    inode_set_cache(inode, 0);
    memory_free(inode);
    kept_unused(m, ino);
}

void inode_set_cache(struct inode *inode, unsigned cache)
{
    if (cache != inode->cache)
        epoch_set_cache(inode->mount->epoch, inode->link.key, cache);
    inode->cache = (uint8_t)cache;
}

void inode_note_paged(struct inode *inode)
{
    inode->paged = true;
    if (!list_is_linked(&inode->of_paged))
        list_push_back(&inode->mount->cache->newly_paged, &inode->of_paged);
    if (!inode->counted && !inode->shared_memory) {
        inode->counted = true;
        inode->mount->cache->paged_inodes++;
    }
}

void inode_note_named(struct mount *m, uint64_t ino)
{
    struct inode *inode = inode_find(m, ino);
    if (inode)
        inode->named_index = store_applied_index(m->store);
}

static void note_size(struct inode *inode, uint64_t size_bytes)
{
    uint64_t least = inode->least_size;
    while (size_bytes < least &&
           !atomic_compare_exchange_weak(&inode->least_size, &least, size_bytes))
        continue;
}

void inode_note_needless_emptying(struct inode *inode, int64_t ctime_ns)
{
    inode->needless_emptying_ns = ctime_ns;
}

/* Whether it is that emptying, or an earlier one of the same queue. Their stamps only grow. */
static bool is_needless(struct inode *inode, const struct store_change *item)
{
    int64_t until_ns = inode->needless_emptying_ns;
    if (!item->local || !until_ns)
        return false;
    const bool is_covered = item->attr.ctime_ns <= until_ns;
    if (item->attr.ctime_ns >= until_ns)
        atomic_compare_exchange_strong(&inode->needless_emptying_ns, &until_ns, 0);
    return is_covered;
}

void inode_note_emptied(struct inode *inode, uint64_t version, bool is_swap)
{
    inode->emptied_version = version;
    if (!is_swap)
        inode->overtaking_version = version;
}

void inode_note_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    pthread_mutex_lock(&m->files->open_lock);
    for (const struct store_change *item = items; item < items + count; item++) {
        const bool is_content = item->data || item->kind == STORE_CHANGE_WRITE; /* a new size too */
        struct inode *inode = is_content ? inode_find(m, item->ino) : NULL;
        if (inode && item->attr.ino)
            inode->changed_version = item->attr.version;
        if (inode && item->attr.ino && !item->local)
            inode->remote_version = item->attr.version;
        if (inode && item->attr.ino && item->local && !item->buffered)
            inode->written_version = item->attr.version;
        if (inode && item->attr.ino)
            note_size(inode, item->emptied ? 0 : item->attr.size_bytes);
        if (inode && item->emptied && !item->local)
            txn_replacements_note(m, item->ino, item->emptied);
        if (inode && item->emptied && !is_needless(inode, item))
            inode_note_emptied(inode, item->emptied, item->is_swap);
        if (inode && item->emptied && item->local && !item->buffered)
            inode->level8.truncated_version = item->emptied;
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

/* ---- A restart in place ---- */

void inode_save_all(struct mount *m, struct handover *h)
{
    map_for_each (link, &m->files->inodes) {
        const struct inode *inode = map_entry(link, struct inode, link);
        const struct handover_inode record = {.ino = link->key,
                                              .named_index = inode->named_index,
                                              .is_tmpfile = inode->is_tmpfile,
                                              .orphan = inode->orphan,
                                              .paged = inode->paged,
                                              .counted = inode->counted,
                                              .shared_memory = inode->shared_memory,
                                              .locked_version = inode->locked_version,
                                              .changed_version = inode->changed_version,
                                              .emptied_version = inode->emptied_version,
                                              .claimed = inode->claimed,
                                              .marked = inode->marked,
                                              .orphan_marked = inode->orphan_marked,
                                              .plain_changes = inode->level8.plain_changes,
                                              .rewritten_version = inode->rewritten_version,
                                              .whole_version = inode->whole_version,
                                              .remote_version = inode->remote_version,
                                              .write_error = inode->write_error,
                                              .truncated_version = inode->level8.truncated_version,
                                              .overtaking_version = inode->overtaking_version + 1};
        assert(inode->opens > 0); /* other references are of running requests and commands */
        handover_add(h, HANDOVER_INODE, record);
    }
    map_for_each (link, &m->files->aliases) {
        const struct handover_alias record = {.nodeid = link->key,
                                              .ino = map_entry(link, struct alias, link)->ino};
        handover_add(h, HANDOVER_ALIAS, record);
    }
}

void inode_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_inode record;
    struct handover_alias alias;
    handover_for_each (cursor, h, HANDOVER_INODE, record) {
        struct inode *inode = inode_find(m, record.ino);
        assert(inode); /* its handles are restored first */
        inode->named_index = record.named_index;
        inode->is_tmpfile = record.is_tmpfile;
        inode->orphan = record.orphan;
        inode->paged = record.paged;
        if (record.paged)
            list_push_back(&m->cache->newly_paged, &inode->of_paged);
        inode->counted = record.counted;
        m->cache->paged_inodes += inode->counted;
        inode->shared_memory = record.shared_memory;
        inode->locked_version = record.locked_version;
        inode->changed_version = record.changed_version;
        inode->emptied_version = record.emptied_version;
        inode->claimed = record.claimed;
        inode->marked = record.marked;
        inode->orphan_marked = record.orphan_marked;
        inode->level8.plain_changes = (uint32_t)record.plain_changes;
        inode->rewritten_version = record.rewritten_version;
        inode->whole_version = record.whole_version;
        inode->remote_version = record.remote_version;
        inode->write_error = (int)record.write_error;
        inode->level8.truncated_version = record.truncated_version;
        inode->overtaking_version =
            record.overtaking_version ? record.overtaking_version - 1 : record.emptied_version;
    }
    handover_for_each (cursor, h, HANDOVER_ALIAS, alias)
        inode_add_alias(m, alias.nodeid, alias.ino);
}
