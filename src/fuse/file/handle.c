/* SPDX-License-Identifier: MIT */
#include "fuse/file/handle.h"

#include <assert.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/memory.h"
#include "fuse/nodeid.h"

enum {
    LOOKED_UP_US = 250 * 1000,
    LOOKED_UP_BYTES = 64 * 1024, /* larger ones are rarely replaced in a loop */
};

struct alias {
    struct map_link link; /* in mount->aliases, by nodeid */
    uint64_t ino;
};

/* A directory that the kernel knows. */
struct directory {
    struct map_link link; /* in mount->directories, by number */
    bool kept;            /* by the store, until start_release() */
};

/* News for the loop: the store has kept this inode when it left the tree. */
struct keeping {
    struct inbox_item item;
    struct mount *mount;
    uint64_t ino;
};

/* A file without a name is to be removed. */
struct discard {
    struct backend_change change;
    struct mount *mount;
};

/* The store is to give up what it has kept of this inode. */
struct release {
    uv_work_t work;
    struct mount *mount;
    uint64_t ino;
};

static void on_release_timer(struct timer *timer);

/* ---- Aliases ---- */

static struct alias *find_alias(struct mount *m, uint64_t nodeid)
{
    return map_entry(map_find(&m->aliases, nodeid), struct alias, link);
}

uint64_t handle_resolve(struct mount *m, uint64_t nodeid)
{
    uint64_t ino = nodeid_ino(nodeid);
    struct alias *alias = find_alias(m, ino);
    return alias ? alias->ino : ino;
}

static void forget_alias(struct mount *m, struct alias *alias)
{
    pthread_mutex_lock(&m->open_lock);
    map_remove(&m->aliases, &alias->link);
    pthread_mutex_unlock(&m->open_lock);
    memory_free(alias);
}

/* ---- Inodes ---- */

struct inode *inode_find(struct mount *m, uint64_t ino)
{
    return map_entry(map_find(&m->inodes, ino), struct inode, link);
}

static struct inode *inode_add(struct mount *m, uint64_t ino)
{
    struct inode *inode = memory_zalloc(sizeof(*inode));
    inode->mount = m;
    inode->release.expired = on_release_timer;
    pthread_mutex_lock(&m->open_lock);
    map_insert(&m->inodes, ino, &inode->link);
    pthread_mutex_unlock(&m->open_lock);
    if (nodeid_is_in_snapshot(ino)) {
        history_hold(m->history, nodeid_snapshot(ino));
        inode->kept = true;
    }
    return inode;
}

static void inode_open(struct handle *handle, uint64_t ino)
{
    struct mount *m = handle->mount;
    struct inode *inode = inode_find(m, ino);
    if (!inode)
        inode = inode_add(m, ino);
    inode->opens++;
    LIST_INSERT_HEAD(&inode->handles, handle, of_inode);
    handle->inode = inode;
}

static void inode_free(struct inode *inode)
{
    struct mount *m = inode->mount;
    timer_stop(&inode->release);
    pthread_mutex_lock(&m->open_lock);
    map_remove(&m->inodes, &inode->link);
    pthread_mutex_unlock(&m->open_lock);
    memory_free(inode);
}

static void on_discarded(struct backend_change *change, int status,
                         const struct store_result *result)
{
    (void)status; /* what is left over goes with this node's session */
    (void)result;
    struct discard *d = map_entry(change, struct discard, change);
    struct mount *m = d->mount;
    memory_free(d);
    mount_ran(m);
}

/* A file without a name goes, unless it has got one. */
static void discard(struct mount *m, uint64_t ino)
{
    const struct command command = {.op = COMMAND_DISCARD, .ino = ino};
    if (!m->channel.open)
        return; /* so does this node's session */
    struct discard *d = memory_zalloc(sizeof(*d));
    d->mount = m;
    d->change = (struct backend_change){.command = command_encode(&command), .done = on_discarded};
    m->running++;
    m->backend->change(m->backend->ctx, &d->change);
}

static void inode_close(struct handle *handle)
{
    struct inode *inode = handle->inode;
    LIST_REMOVE(handle, of_inode);
    if (--inode->opens > 0)
        return;
    if (inode->nameless)
        discard(inode->mount, inode->link.key);
    inode->nameless = false;
    if (inode->kept)
        timer_start(&inode->mount->timers, &inode->release, TIMER_1_S);
    else
        inode_free(inode);
}

/* ---- Content that the store keeps ---- */

static void give_up(struct mount *m, uint64_t ino)
{
    if (nodeid_is_in_snapshot(ino))
        history_release(m->history, nodeid_snapshot(ino));
    else
        store_orphan_release(m->store, ino);
}

/* Of a large file that takes a while. */
static void release(uv_work_t *work)
{
    struct release *r = work->data;
    give_up(r->mount, r->ino);
}

static void on_released(uv_work_t *work, int status)
{
    (void)status;
    struct release *r = work->data;
    struct mount *m = r->mount;
    memory_free(r);
    mount_ran(m);
}

static void start_release(struct mount *m, uint64_t ino)
{
    struct release *r = memory_alloc(sizeof(*r));
    *r = (struct release){.work.data = r, .mount = m, .ino = ino};
    m->running++;
    uv_queue_work(m->loop, &r->work, release, on_released);
}

static void on_release_timer(struct timer *timer)
{
    struct inode *inode = map_entry(timer, struct inode, release);
    struct mount *m = inode->mount;
    if (inode->opens > 0)
        return; /* opened again */
    start_release(m, inode->link.key);
    inode_free(inode);
}

/* ---- Directories that the kernel knows ---- */

static struct directory *find_directory(struct mount *m, uint64_t ino)
{
    return map_entry(map_find(&m->directories, ino), struct directory, link);
}

void handle_know_directory(struct mount *m, uint64_t ino)
{
    if (find_directory(m, ino))
        return;
    struct directory *directory = memory_zalloc(sizeof(*directory));
    pthread_mutex_lock(&m->open_lock);
    map_insert(&m->directories, ino, &directory->link);
    pthread_mutex_unlock(&m->open_lock);
}

bool handle_is_removed_directory(struct mount *m, uint64_t nodeid)
{
    const struct directory *directory = find_directory(m, nodeid);
    return directory && store_is_orphan(m->store, nodeid);
}

/* Whether the store has kept it. */
static bool forget_directory(struct mount *m, struct directory *directory)
{
    bool kept = directory->kept;
    pthread_mutex_lock(&m->open_lock);
    map_remove(&m->directories, &directory->link);
    pthread_mutex_unlock(&m->open_lock);
    memory_free(directory);
    return kept;
}

void handle_forget(struct mount *m, uint64_t nodeid)
{
    struct alias *alias = find_alias(m, nodeid);
    struct directory *directory = find_directory(m, nodeid);
    if (alias)
        forget_alias(m, alias);
    if (directory && forget_directory(m, directory))
        start_release(m, nodeid);
}

/* ---- What the store is told ---- */

/* It may have been closed since the store was told. */
static void keep_inode(struct mount *m, uint64_t ino)
{
    struct inode *inode = inode_find(m, ino);
    if (!inode)
        inode = inode_add(m, ino);
    inode->kept = true;
    if (inode->opens == 0)
        timer_start(&m->timers, &inode->release, TIMER_1_S);
}

static void on_keeping(struct inbox_item *item)
{
    struct keeping *k = (struct keeping *)item;
    struct directory *directory = find_directory(k->mount, k->ino);
    if (directory)
        directory->kept = true;
    else
        keep_inode(k->mount, k->ino);
    memory_free(k);
}

/* Under the lock. */
static bool was_just_looked_up(const struct mount *m, uint64_t ino)
{
    const struct looked_up *l = &m->looked_up[ino % MOUNT_LOOKED_UP];
    return l->ino == ino && clock_mono_us() - l->at_us < LOOKED_UP_US;
}

bool mount_is_open(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->open_lock);
    bool open = inode_find(m, ino) || find_directory(m, ino) || was_just_looked_up(m, ino);
    pthread_mutex_unlock(&m->open_lock);
    if (open) {
        struct keeping *k = memory_alloc(sizeof(*k));
        *k = (struct keeping){.item.deliver = on_keeping, .mount = m, .ino = ino};
        inbox_put(m->inbox, &k->item);
    }
    return open;
}

/* ---- Handles ---- */

void handle_make_alias(struct handle *handle, uint64_t ino)
{
    struct mount *m = handle->mount;
    struct inode *old = handle->inode;
    assert(!find_alias(m, old->link.key));
    struct alias *alias = memory_alloc(sizeof(*alias));
    alias->ino = ino;
    pthread_mutex_lock(&m->open_lock);
    map_insert(&m->aliases, old->link.key, &alias->link);
    pthread_mutex_unlock(&m->open_lock);
    inode_close(handle);
    inode_open(handle, ino);
}

struct handle *handle_open(struct mount *m, uint64_t nodeid, int flags, pid_t opener)
{
    struct handle *handle = memory_zalloc(sizeof(*handle));
    handle->mount = m;
    handle->flags = flags;
    handle->opener = opener;
    inode_open(handle, nodeid_is_in_snapshot(nodeid) ? nodeid : handle_resolve(m, nodeid));
    handle->next = m->handles;
    if (m->handles)
        m->handles->prev = handle;
    m->handles = handle;
    return handle;
}

void handle_close(struct handle *handle)
{
    struct mount *m = handle->mount;
    assert(!handle->deferred);
    pins_drop(&m->pins, &handle->view);
    inode_close(handle);
    if (handle->next)
        handle->next->prev = handle->prev;
    *(handle->prev ? &handle->prev->next : &m->handles) = handle->next;
    memory_free(handle);
}

void handle_set_paged(struct handle *handle)
{
    pthread_mutex_lock(&handle->mount->open_lock);
    handle->inode->paged = true;
    pthread_mutex_unlock(&handle->mount->open_lock);
}

void handle_forget_all(struct mount *m)
{
    struct map_link *link;
    while ((link = map_any(&m->inodes))) {
        uint64_t ino = link->key;
        inode_free(map_entry(link, struct inode, link));
        give_up(m, ino);
    }
    while ((link = map_any(&m->directories))) {
        uint64_t ino = link->key;
        if (forget_directory(m, map_entry(link, struct directory, link)))
            store_orphan_release(m->store, ino);
    }
    while ((link = map_any(&m->aliases)))
        forget_alias(m, map_entry(link, struct alias, link));
}

/* ---- What was looked up ---- */

void handle_looked_up(struct mount *m, const struct store_attr *attr, pid_t caller)
{
    if (!S_ISREG(attr->mode) || attr->size_bytes > LOOKED_UP_BYTES)
        return;
    uint64_t now_us = clock_mono_us();
    pthread_mutex_lock(&m->open_lock);
    struct looked_up *l = &m->looked_up[attr->ino % MOUNT_LOOKED_UP];
    bool by_another =
        l->ino == attr->ino && l->caller != caller && now_us - l->at_us < LOOKED_UP_US;
    *l = (struct looked_up){.ino = attr->ino, .at_us = now_us, .caller = by_another ? 0 : caller};
    pthread_mutex_unlock(&m->open_lock);
}

void handle_not_to_be_opened(struct mount *m, pid_t caller)
{
    if (caller == 0)
        return; /* from another process namespace */
    pthread_mutex_lock(&m->open_lock);
    for (unsigned i = 0; i < MOUNT_LOOKED_UP; i++)
        if (m->looked_up[i].caller == caller)
            m->looked_up[i].ino = 0;
    pthread_mutex_unlock(&m->open_lock);
}
