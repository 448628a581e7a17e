/* SPDX-License-Identifier: MIT */
#include "fuse/file/kept.h"

#include <sys/stat.h>

#include "base/memory.h"
#include "fuse/cache/names.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"

struct kept {
    struct inbox_item item; /* on its way to the loop */
    struct map_link link;   /* in mount->files.kept, by number */
    struct mount *mount;
    uint64_t ino;
    struct timer invalidation;
    uv_work_t release;
};

static struct kept *find(struct mount *m, uint64_t ino)
{
    return map_entry(map_find(&m->files.kept, ino), struct kept, link);
}

static struct kept *new_kept(struct mount *m, uint64_t ino)
{
    struct kept *k = memory_zalloc(sizeof(*k));
    k->mount = m;
    k->ino = ino;
    k->release.data = k;
    return k;
}

/* Descriptors of regular files alone are known here, and a symbolic link has none that could ask.
 */
bool kept_may_mislead(struct request *r)
{
    kept_replace_missing(r->mount, r->ino);
    uint32_t mode = store_orphan_mode(r->mount->store, r->ino);
    bool may_be_open =
        S_ISREG(mode) ? inode_find(r->mount, r->ino) != NULL : mode && !S_ISLNK(mode);
    return !may_be_open && !request_take_stale(r);
}

/* ---- Releasing, which may wait for a disk ---- */

static void release(uv_work_t *work)
{
    struct kept *k = work->data;
    if (nodeid_is_in_snapshot(k->ino))
        history_release(k->mount->history, nodeid_snapshot(k->ino));
    else
        store_orphan_release(k->mount->store, k->ino);
}

static void on_released(uv_work_t *work, int status)
{
    (void)status;
    struct kept *k = work->data;
    struct mount *m = k->mount;
    memory_free(k);
    m->files.kept_releases--;
    mount_ran(m);
}

static void start_release(struct kept *k)
{
    struct mount *m = k->mount;
    if (!m->intake.open) { /* the loop may have ended */
        release(&k->release);
        memory_free(k);
        return;
    }
    m->running++;
    m->files.kept_releases++;
    uv_queue_work(m->loop, &k->release, release, on_released);
}

static void remove_and_release(struct kept *k)
{
    map_remove(&k->mount->files.kept, &k->link);
    timer_stop(&k->invalidation);
    start_release(k);
}

void kept_unused(struct mount *m, uint64_t ino)
{
    struct kept *k = find(m, ino);
    if (nodeid_is_in_snapshot(ino))
        start_release(new_kept(m, ino));
    else if (k && !inode_find(m, ino) && !notify_holds(m, ino))
        remove_and_release(k);
}

void kept_release_all(struct mount *m)
{
    for (struct map_link *link; (link = map_any(&m->files.kept));)
        remove_and_release(map_entry(link, struct kept, link));
}

/* ---- Keeping ---- */

static void invalidate(struct timer *timer)
{
    struct kept *k = map_entry(timer, struct kept, invalidation);
    notify_drop_names(k->mount, k->ino);
}

void kept_named(struct mount *m, uint64_t ino)
{
    struct kept *k = find(m, ino);
    if (k && !timer_runs(&k->invalidation))
        timer_start(&m->timers, &k->invalidation, TIMER_1_S);
}

static void on_kept(struct inbox_item *item)
{
    struct kept *k = (struct kept *)item;
    struct mount *m = k->mount;
    uint64_t ino = k->ino;
    if (find(m, ino)) {
        memory_free(k);
        return;
    }
    k->invalidation.expired = invalidate;
    map_insert(&m->files.kept, ino, &k->link);
    const struct inode *inode = inode_find(m, ino);
    if (inode)
        list_for_each_entry (struct handle, h, &inode->handles, of_inode)
            handle_record(h);
    kept_named(m, ino);
    kept_unused(m, ino); /* it may be by now */
}

void kept_note_found(struct inode *inode, const struct store_attr *attr)
{
    inode->found = *attr;
    if (store_getattr(inode->mount->store, attr->ino, &(struct store_attr){0}) == -ESTALE)
        kept_replace_missing(inode->mount, attr->ino);
}

bool kept_replace_missing(struct mount *m, uint64_t ino)
{
    const struct inode *inode = inode_find(m, ino);
    if (!inode || !inode->found.ino || store_is_orphan(m->store, ino))
        return false;
    store_orphan_add_empty(m->store, &inode->found);
    on_kept(&new_kept(m, ino)->item);
    return true;
}

/* The nodeid may have become an alias since the query, which then says nothing of that file. */
bool kept_replace_queried(struct request *r)
{
    return !nodeid_is_in_snapshot(r->nodeid) && inode_resolve(r->mount, r->nodeid) == r->ino &&
           kept_replace_missing(r->mount, r->ino);
}

bool mount_has_descriptor(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->files.open_lock);
    bool open = inode_find(m, ino);
    pthread_mutex_unlock(&m->files.open_lock);
    return open;
}

bool mount_is_open(struct mount *m, uint64_t ino)
{
    if (m->epoch.state == EPOCH_DRAINED) /* an orphan would hide the next file of its number */
        return false;
    if (!mount_has_descriptor(m, ino) && !notify_holds(m, ino))
        return false;
    struct kept *k = new_kept(m, ino);
    k->item.deliver = on_kept;
    inbox_put(m->inbox, &k->item);
    return true;
}

void kept_restore(struct mount *m, const struct handover *h)
{
    struct handover_orphan record;
    handover_for_each (cursor, h, HANDOVER_ORPHAN, record)
        on_kept(&new_kept(m, record.attr.ino)->item);
}
