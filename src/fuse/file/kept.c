/* SPDX-License-Identifier: MIT */
#include "fuse/file/kept.h"

#include <sys/stat.h>

#include "base/memory.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"

struct kept {
    struct inbox_item item; /* on its way to the loop */
    struct map_link link;   /* in mount->files->kept, by number */
    struct list_link of_creation;
    struct mount *mount;
    uint64_t ino;
    struct timer invalidation;
    uv_work_t release;
};

static struct kept *find(struct mount *m, uint64_t ino)
{
    return map_entry(map_find(&m->files->kept, ino), struct kept, link);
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
        browser_release(k->mount->browser, nodeid_snapshot(k->ino));
    else
        store_orphan_release(k->mount->store, k->ino);
}

static void on_released(uv_work_t *work, int status)
{
    (void)status;
    struct kept *k = work->data;
    struct mount *m = k->mount;
    memory_free(k);
    m->files->kept_releases--;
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
    m->files->kept_releases++;
    uv_queue_work(m->loop, &k->release, release, on_released);
}

static void remove_and_release(struct kept *k)
{
    map_remove(&k->mount->files->kept, &k->link);
    list_unlink(&k->of_creation);
    timer_stop(&k->invalidation);
    start_release(k);
}

void kept_unused(struct mount *m, uint64_t ino)
{
    struct kept *k = find(m, ino);
    if (nodeid_is_in_snapshot(ino))
        start_release(new_kept(m, ino));
    else if (k && !list_is_linked(&k->of_creation) && !inode_find(m, ino) && !notify_holds(m, ino))
        remove_and_release(k);
}

void kept_release_all(struct mount *m)
{
    for (struct map_link *link; (link = map_any(&m->files->kept));)
        remove_and_release(map_entry(link, struct kept, link));
}

/* ---- Creations in flight ---- */

/* Each of them up to `newest`, which may be NULL, may have found it. */
static void await_creations(struct kept *k, struct list_link *newest)
{
    if (newest)
        list_push_back(&list_entry(newest, struct kept_creation, link)->kept, &k->of_creation);
}

void kept_begin_creation(struct mount *m, struct kept_creation *creation)
{
    list_init(&creation->kept);
    list_push_front(&m->files->creating, &creation->link);
    m->files->is_creating = true;
}

void kept_end_creation(struct mount *m, struct kept_creation *creation)
{
    if (!list_is_linked(&creation->link))
        return;
    struct list_link *older = list_next(&m->files->creating, &creation->link);
    list_unlink(&creation->link);
    m->files->is_creating = !list_is_empty(&m->files->creating);
    for (struct list_link *link; (link = list_first(&creation->kept));) {
        struct kept *k = list_entry(link, struct kept, of_creation);
        list_unlink(link);
        await_creations(k, older);
        kept_unused(m, k->ino);
    }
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
        timer_start(m->timers, &k->invalidation, TIMER_1_S);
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
    map_insert(&m->files->kept, ino, &k->link);
    await_creations(k, list_first(&m->files->creating));
    const struct inode *inode = inode_find(m, ino);
    if (inode)
        list_for_each_entry (struct handle, h, &inode->handles, of_inode)
            handle_record(h);
    kept_named(m, ino);
    kept_unused(m, ino); /* it may be by now */
}

bool kept_has_descriptor(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->files->open_lock);
    bool open = inode_find(m, ino);
    pthread_mutex_unlock(&m->files->open_lock);
    return open;
}

static bool keep_if_used(struct mount *m, uint64_t ino, bool may_be_found)
{
    if (m->epoch->state == EPOCH_DRAINED) /* an orphan would hide the next file of its number */
        return false;
    if (!may_be_found && !kept_has_descriptor(m, ino) && !notify_holds(m, ino))
        return false;
    struct kept *k = new_kept(m, ino);
    k->item.deliver = on_kept;
    inbox_put(m->inbox, &k->item);
    return true;
}

bool kept_is_open(struct mount *m, uint64_t ino)
{
    return keep_if_used(m, ino, false);
}

/* The flag is read first, since the loop counts the handle before it clears that. */
bool kept_may_open(struct mount *m, uint64_t ino)
{
    return keep_if_used(m, ino, m->files->is_creating);
}

void kept_restore(struct mount *m, const struct handover *h)
{
    struct handover_orphan record;
    handover_for_each (cursor, h, HANDOVER_ORPHAN, record)
        on_kept(&new_kept(m, record.attr.ino)->item);
}
