/* SPDX-License-Identifier: MIT */
#include "fuse/pages/mappings.h"

#include <errno.h>

#include "base/array.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/pages/layer.h"

/* ---- Releasing ---- */

/* What one release has begun. The notifier works in order, so it covers the earlier ones. */
struct writeback {
    struct mount *mount;
    struct writeback *earlier; /* that has not ended */
    uint32_t files;            /* that are not done */
    struct array requests;     /* pointers to those that wait for it */
    struct flusher_wait writes;
};

static void go_on(struct request *r)
{
    watchdog_wait_end(&r->own_wait);
    if (r->mount->pages->has_left_pages)
        request_reply(r, -ENOTCONN);
    else
        flow_resume(r);
}

static void finish(struct writeback *w)
{
    struct writeback **at = &w->mount->pages->writeback;
    while (*at && *at != w)
        at = &(*at)->earlier;
    if (*at)
        *at = w->earlier;
    struct request **waiting = (struct request **)(void *)w->requests.data;
    for (size_t i = 0; i < w->requests.bytes / sizeof(struct request *); i++)
        go_on(waiting[i]);
    array_free(&w->requests);
    memory_free(w);
}

static void on_writes_answered(struct flusher_wait *wait)
{
    finish(map_entry(wait, struct writeback, writes));
}

static void on_written_back(void *ctx)
{
    debug_assert_thread("loop");
    struct writeback *w = ctx;
    struct mount *m = w->mount;
    if (count_down(w->files) > 0)
        return;
    if (m->pages->writeback != w && w->requests.bytes == 0) {
        finish(w); /* it had no file */
        return;
    }
    m->pages->has_left_pages = m->cache->notifier.closing;
    flusher_await(m, &w->writes, 0, on_writes_answered);
}

/* The kernel writes dirty pages back before it invalidates them. An alias has pages of its own. */
static void write_back(struct writeback *w, const struct inode *inode)
{
    uint64_t last = 0;
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode) {
        if ((h->flags & O_ACCMODE) != O_RDWR || h->nodeid == last)
            continue;
        last = h->nodeid;
        w->files++;
        w->mount->pages->writeback = w;
        notify_drop_pages(w->mount, h->nodeid, on_written_back, w);
    }
}

static void write_back_newly_paged(struct mount *m)
{
    struct writeback *w = memory_alloc(sizeof(*w));
    *w = (struct writeback){.mount = m, .earlier = m->pages->writeback};
    w->files = 1; /* so that it outlives this function */
    for (struct list_link *link; (link = list_pop_front(&m->files->newly_paged));) {
        const struct inode *inode = list_entry(link, struct inode, of_paged);
        if (!inode->shared_memory)
            write_back(w, inode);
    }
    on_written_back(w);
}

/* A writeback for an earlier unlock may include this caller's pages, so it waits for that too. */
void mappings_write_back(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    if (nodeid_is_own(r->nodeid)) { /* its lock guards no file */
        flow_resume(r);
        return;
    }
    if (!list_is_empty(&m->files->newly_paged))
        write_back_newly_paged(m);
    request_mark_wait(r, WATCHDOG_KERNEL);
    if (m->pages->writeback)
        array_append(&m->pages->writeback->requests, (const void *)&r, sizeof(struct request *));
    else
        go_on(r);
}

/* ---- Acquiring ---- */

/* A cached volume's names expire, so a busy directory holds the lock up only until then. */
static void await_names(void *ctx)
{
    struct request *r = ctx;
    watchdog_wait_end(&r->own_wait);
    if (r->mount->cache->notifier.caches_names)
        notify_drain(r, flow_resume);
    else
        cached_await_all_names(r);
}

static void on_refreshed(void *ctx)
{
    struct request *r = ctx;
    r->handle->inode->pages.refreshed_version = r->result.attr.version;
    await_names(r);
}

void mappings_refresh(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    const struct inode *inode = r->handle->inode;
    bool caches_names = m->cache->notifier.caches_names;
    const struct store_attr *attr = &r->result.attr;
    request_mark_wait(r, WATCHDOG_KERNEL);
    if ((inode->paged || caches_names) && attr->ino &&
        attr->version != inode->pages.refreshed_version)
        notify_drop_pages(m, r->nodeid, on_refreshed, r);
    else if (m->files->paged_inodes)
        notify_drop_pages(m, 0, await_names, r);
    else
        await_names(r);
}

/* ---- Opening ---- */

bool mappings_may_be_dirty(const struct inode *inode, uint64_t nodeid)
{
    return inode->mount->maps_direct && handle_may_map_writably(inode, nodeid);
}

static bool has_invalidated_all(struct notifier *n)
{
    pthread_mutex_lock(&n->lock);
    const bool is_idle = !n->applying_us && notify_last_batch(n, &n->inodes) == n->inodes.batches;
    pthread_mutex_unlock(&n->lock);
    return is_idle;
}

/* A new user must not inherit the stores of one that has lost its lock. */
static bool has_fenced_user(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (fence_is_lost_or_fenced(&h->fence))
            return true;
    return false;
}

static void set_paged(const struct inode *inode, bool is_paged)
{
    struct notifier *n = &inode->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    kernel_cache_set_paged(&n->cache, inode->link.key, is_paged);
    pthread_mutex_unlock(&n->lock);
}

void mappings_note_page_read(const struct inode *inode)
{
    if (!inode->paged)
        set_paged(inode, true);
}

static bool may_have_pages(const struct inode *inode)
{
    struct notifier *n = &inode->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const bool is_paged = kernel_cache_may_have_pages(&n->cache, inode->link.key);
    pthread_mutex_unlock(&n->lock);
    return is_paged;
}

/* An alias and a second inode (fence/second_inode.h) have pages of their own. */
static bool is_tracked(const struct request *r)
{
    return r->mount->maps_direct && r->nodeid == r->handle->inode->link.key &&
           r->handle->cache_number == 0 && !nodeid_is_local(r->nodeid) && !nodeid_is_own(r->nodeid);
}

/* One drop serves all OPENs, since a second might hit the first one's mapping. */
struct old_pages {
    struct notify_task task;
    struct inode *inode; /* a reference */
    struct list requests;
    bool are_gone;
};

/* No old page is dirty or locked. If there are new ones, their open has dropped the old. */
static void drop_old_pages(struct notify_task *task)
{
    debug_assert_thread("sizes");
    struct old_pages *old = (struct old_pages *)task;
    struct mount *m = old->inode->mount;
    const uint64_t id = epoch_kernel_id(m, old->inode->link.key);
    if (!old->inode->paged)
        old->are_gone = fuse_lowlevel_notify_inval_inode(m->session, id, 0, 0) == 0;
}

static void on_old_pages_dropped(struct inbox_item *item)
{
    debug_assert_thread("loop");
    struct old_pages *old = (struct old_pages *)item;
    struct inode *inode = old->inode;
    struct mount *m = inode->mount;
    if (old->are_gone && !inode->paged && inode->cache_number == 0)
        set_paged(inode, false);
    inode->pages.dropped = nullptr;
    count_down(m->pages->sizes.settlings);
    waiters_resume(&old->requests, 0);
    inode_put(inode);
    memory_free(old);
    mount_ran(m);
}

void mappings_drop_old_pages(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    if (inode->pages.dropped) {
        request_await_kernel(r, &inode->pages.dropped->requests, flow_resume);
        return;
    }
    if (!is_tracked(r) || inode->paged || !may_have_pages(inode)) {
        flow_resume(r);
        return;
    }
    struct old_pages *old = inode->pages.dropped = memory_alloc(sizeof(*old));
    *old = (struct old_pages){.task = {.item.deliver = on_old_pages_dropped, .run = drop_old_pages},
                              .inode = inode_get(m, inode->link.key)};
    list_init(&old->requests);
    m->pages->sizes.settlings++;
    m->running++;
    request_await_kernel(r, &old->requests, flow_resume);
    notify_run(m, NOTIFY_SIZES, &old->task);
}

/* Under open_lock. Whether a queued invalidation may be for something that this node has done. */
static bool may_have_outdated_own(const struct inode *inode)
{
    return inode->pages.size.other_version || fence_is_purging(&inode->fence);
}

bool mappings_survive_open(const struct request *r, uint64_t version)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    if (r->opcode != FUSE_OPEN || (r->fi.flags & O_TRUNC) || nodeid_is_local(r->nodeid))
        return false;
    if (!inode->paged)
        return is_tracked(r) && !may_have_pages(inode);
    const bool may_be_dirty = mappings_may_be_dirty(inode, r->nodeid);
    if ((!may_be_dirty && !is_tracked(r)) || has_fenced_user(inode))
        return false;
    const bool is_idle = has_invalidated_all(&m->cache->notifier);
    pthread_mutex_lock(&m->files->open_lock);
    const bool keeps = is_idle || (!inode->pages.size.has_foreign_pages &&
                                   (may_be_dirty || !may_have_outdated_own(inode)));
    if (is_idle && inode->pages.size.attr.version <= version) /* no later change is on its way */
        inode->pages.size.has_foreign_pages = false;
    pthread_mutex_unlock(&m->files->open_lock);
    return keeps;
}

void mappings_save_inode(const struct inode *inode, struct handover_inode *record)
{
    record->locked_version = inode->pages.refreshed_version;
}

void mappings_restore_inode(struct inode *inode, const struct handover_inode *record)
{
    inode->pages.refreshed_version = record->locked_version;
}
