/* SPDX-License-Identifier: MIT */
#include "store/predict/pending.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/memory.h"
#include "base/report.h"

void pending_init(struct pending *p)
{
    pthread_mutex_init(&p->lock, NULL);
    map_init(&p->inodes);
    map_init(&p->names);
}

void pending_close(struct pending *p)
{
    debug_assert(p->inodes.count == 0 && p->names.count == 0);
    map_close(&p->inodes);
    map_close(&p->names);
    pthread_mutex_destroy(&p->lock);
}

/* ---- Entries ---- */

struct pending_inode *pending_find_inode(const struct pending *p, uint64_t ino)
{
    return map_entry(map_find(&p->inodes, ino), struct pending_inode, by_ino);
}

static uint64_t hash_of(uint64_t dir, struct name name)
{
    return XXH3_64bits_withSeed(name.text, name.bytes, dir);
}

struct pending_name *pending_find_name(const struct pending *p, uint64_t dir, struct name name)
{
    for (struct map_link *link = map_find(&p->names, hash_of(dir, name)); link;
         link = map_next(link)) {
        struct pending_name *entry = map_entry(link, struct pending_name, by_hash);
        if (entry->dir == dir && entry->bytes == name.bytes &&
            memcmp(entry->text, name.text, name.bytes) == 0)
            return entry;
    }
    return NULL;
}

void pending_put_inode(struct pending *p, struct pending_queue *queue, uint64_t number,
                       const struct store_attr *before, const struct pending_state *after)
{
    struct pending_inode *entry = pending_find_inode(p, after->attr.ino);
    if (!entry) {
        entry = memory_alloc(sizeof(*entry));
        *entry = (struct pending_inode){.queue = queue,
                                        .created = before->ino ? 0 : number,
                                        .applied = *before,
                                        .is_applied_known = true};
        map_insert(&p->inodes, after->attr.ino, &entry->by_ino);
        atomic_store(&p->has_any, true);
    }
    assert(entry->queue == queue);
    entry->number = number;
    entry->has_set_mtime = after->attr.mtime_ns != before->mtime_ns;
    entry->state = *after;
    list_unlink(&entry->in_queue);
    list_push_back(&queue->inodes, &entry->in_queue);
}

static void set_ino(struct pending *p, struct pending_name *entry, uint64_t ino)
{
    struct pending_inode *dir = pending_find_inode(p, entry->dir);
    assert(dir && dir->number >= entry->number);
    dir->name_count -= entry->ino != 0;
    dir->name_count += ino != 0;
    entry->ino = ino;
}

void pending_put_name(struct pending *p, struct pending_queue *queue, uint64_t number, uint64_t dir,
                      struct name name, uint64_t ino)
{
    struct pending_name *entry = pending_find_name(p, dir, name);
    if (!entry) {
        entry = memory_zalloc(sizeof(*entry) + name.bytes);
        entry->dir = dir;
        entry->bytes = name.bytes;
        memcpy(entry->text, name.text, name.bytes);
        map_insert(&p->names, hash_of(dir, name), &entry->by_hash);
    }
    entry->number = number;
    set_ino(p, entry, ino);
    list_unlink(&entry->in_queue);
    list_push_back(&queue->names, &entry->in_queue);
}

/* ---- Comparing ---- */

/*
 * Not by this node's transaction, which can follow the queue before that is retired. Nor by an end:
 * the leader ends a silent node's rewrites in its name, possibly after other nodes' changes.
 */
static bool may_be_predicted(const struct store_change *change)
{
    return change->local && store_change_is_of_inode(change) &&
           change->kind != STORE_CHANGE_REWRITE_END;
}

void pending_note_applied(struct pending *p, const struct store_change *changes, uint32_t count)
{
    if (!pending_has_any(p))
        return;
    pthread_mutex_lock(&p->lock);
    for (const struct store_change *change = changes; change < changes + count; change++) {
        struct pending_inode *entry =
            may_be_predicted(change) ? pending_find_inode(p, change->ino) : NULL;
        if (!entry)
            continue;
        entry->applied = change->attr;
        entry->is_applied_known = true;
    }
    pthread_mutex_unlock(&p->lock);
}

void pending_note_snapshot(struct pending *p)
{
    pthread_mutex_lock(&p->lock);
    map_for_each (link, &p->inodes)
        map_entry(link, struct pending_inode, by_ino)->is_applied_known = false;
    pthread_mutex_unlock(&p->lock);
}

/* The first attribute that differs from its prediction, or NULL. */
static const char *find_difference(const struct pending_inode *entry)
{
    const struct store_attr *predicted = &entry->state.attr, *applied = &entry->applied;
    /* A file in it may have expired since the prediction. */
    const bool is_mtime_known = !S_ISDIR(predicted->mode) || entry->has_set_mtime;
    const struct {
        const char *name;
        bool differs;
    } fields[] = {
        {"link count", predicted->nlink != applied->nlink},
        {"mode", predicted->mode != applied->mode},
        {"owner", predicted->uid != applied->uid || predicted->gid != applied->gid},
        {"size", predicted->size_bytes != applied->size_bytes},
        {"block count", predicted->blocks != applied->blocks},
        {"atime", predicted->atime_ns != applied->atime_ns},
        {"mtime", is_mtime_known && predicted->mtime_ns != applied->mtime_ns},
        {"ctime", predicted->ctime_ns != applied->ctime_ns},
        {"device number", predicted->rdev != applied->rdev},
        {"extended attributes", predicted->has_xattrs != applied->has_xattrs},
        {"volume", predicted->volume != applied->volume},
    };
    if (!entry->is_applied_known || (predicted->nlink == 0 && applied->nlink == 0))
        return NULL;
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        if (fields[i].differs)
            return fields[i].name;
    return NULL;
}

/* ---- Retiring ---- */

static void remove_names(struct pending *p, struct pending_queue *queue, uint64_t number)
{
    list_for_each (link, &queue->names) {
        struct pending_name *entry = list_entry(link, struct pending_name, in_queue);
        if (entry->number > number)
            break;
        set_ino(p, entry, 0);
        list_remove(link);
        map_remove(&p->names, &entry->by_hash);
        memory_free(entry);
    }
}

/* The first inode that differs from its prediction. */
struct difference {
    uint64_t ino;
    const char *field; /* NULL: none does */
};

static struct difference remove_entries(struct pending *p, struct pending_queue *queue,
                                        uint64_t number)
{
    struct difference first = {0};
    pthread_mutex_lock(&p->lock);
    atomic_fetch_add(&p->era, 1);
    queue->retired = number == UINT64_MAX ? queue->retired : number;
    remove_names(p, queue, number);
    list_for_each (link, &queue->inodes) {
        struct pending_inode *entry = list_entry(link, struct pending_inode, in_queue);
        if (entry->number > number)
            break;
        if (!first.field)
            first = (struct difference){entry->state.attr.ino, find_difference(entry)};
        assert(entry->name_count == 0);
        list_remove(link);
        map_remove(&p->inodes, &entry->by_ino);
        memory_free(entry);
    }
    atomic_store(&p->has_any, p->inodes.count > 0);
    pthread_mutex_unlock(&p->lock);
    return first;
}

bool pending_retire(struct pending *p, struct pending_queue *queue, uint64_t number)
{
    const struct difference difference = remove_entries(p, queue, number);
    if (difference.field)
        report_error("inode %" PRIu64 " was stored with another %s than its buffered change "
                     "returned; report this as a bug",
                     difference.ino, difference.field);
    return !difference.field;
}

void pending_drop(struct pending *p, struct pending_queue *queue)
{
    remove_entries(p, queue, UINT64_MAX);
}
