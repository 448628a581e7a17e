/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fence_inquiry.h"

#include "base/array_items.h"
#include "base/clock.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/fence/search_cache.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"

/* ---- The copy ---- */

/* A later loss starts afresh, so its first search counts no handle that is still being opened. */
static bool is_announced(const struct handle *h)
{
    return h->opened || h->fence.announced_loss == h->mount->fencing->fence.loss;
}

static void copy_handles(struct lost_files *files, const struct inode *inode,
                         const struct handle *through)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (is_announced(h) && !h->released)
            *array_add(struct open_file, h->fence.lost ? &files->lost : &files->sound) =
                (struct open_file){.id = h->id.key,
                                   .nodeid = h->nodeid,
                                   .ino = handle_st_ino(h),
                                   .access = h->flags & O_ACCMODE,
                                   .opener = handle_opener(h),
                                   .opened_us = h->opened_us,
                                   .is_locked = lock_owner_through(h),
                                   .was_closed = h->flushed,
                                   .may_be_spare = h->fence.may_be_spare,
                                   .is_used = h == through && h->opened};
}

static const struct handle *first_lost(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->fence.lost)
            return h;
    return NULL;
}

static struct lost_files copy_files(struct mount *m, const struct handle *through)
{
    const struct fence *fence = &m->fencing->fence;
    struct lost_files files = {.device = m->device,
                               .loss = fence->loss,
                               .closes = fence->closes,
                               .copied_us = clock_boot_us(),
                               .dead_locks = previous_holders_copy(&fence->dead_locks)};
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        if (h == first_lost(h->inode))
            copy_handles(&files, h->inode, through);
    array_for_each (const struct dead_lock, lock, &files.dead_locks) {
        const struct inode *inode = inode_find(m, lock->entry.ino);
        if (inode && !first_lost(inode)) /* a repetition is harmless: none of them is counted */
            copy_handles(&files, inode, through);
    }
    return files;
}

/* ---- The inquiry ---- */

static bool is_wanted(const void *fence_inquiry, struct file_id file)
{
    const struct fence_inquiry *q = fence_inquiry;
    return (q->other_files.wants && q->other_files.wants(q->other_files.ctx, file)) ||
           lost_descriptors_concern(&q->files, file);
}

static void ask(struct inquiry *inquiry)
{
    struct fence_inquiry *q = (struct fence_inquiry *)inquiry;
    struct process_table *table = process_table_new((struct file_filter){is_wanted, q});
    search_cache_recall_openers(&q->files, table);
    struct holder_search search = lost_descriptors_begin(&q->files, table);
    search.find = search_cache_find;
    q->ask(q, &search);
    lost_descriptors_end(&search);
    process_table_free(table);
}

static void destroy(struct inquiry *inquiry)
{
    struct fence_inquiry *q = (struct fence_inquiry *)inquiry;
    if (q->destroy)
        q->destroy(q);
    array_free(&q->files.lost);
    array_free(&q->files.sound);
    array_free(&q->files.dead_locks);
}

static struct fence_inquiry *inquiry_at(const struct list_link *link)
{
    return list_entry(link, struct fence_inquiry, link);
}

static void on_answered(struct inquiry *inquiry, bool known)
{
    struct fence_inquiry *q = (struct fence_inquiry *)inquiry;
    struct mount *m = q->mount;
    if (list_first(&m->fencing->fence.inquiries) != &q->link)
        list_splice(&inquiry_at(q->link.prev)->opens, &q->opens);
    list_remove(&q->link);
    q->answered(q, known);
    waiters_resume(&q->opens, 0);
    mount_ran(m);
}

void fence_inquiry_start(struct fence_inquiry *q, const struct handle *through, uid_t user)
{
    struct mount *m = q->mount;
    q->inquiry = (struct inquiry){.ask = ask, .answered = on_answered, .destroy = destroy};
    q->files = copy_files(m, through);
    q->through = through;
    q->saw_close = false;
    list_init(&q->opens);
    list_push_back(&m->fencing->fence.inquiries, &q->link);
    m->running++;
    inquiry_start(&q->inquiry, m->inbox, user);
}

void fence_inquiry_note_close(const struct handle *handle)
{
    list_for_each_entry (struct fence_inquiry, q, &handle->mount->fencing->fence.inquiries, link)
        q->saw_close |= q->through == handle;
}

/* ---- Opens ---- */

bool fence_inquiry_needs_announcement(const struct handle *handle)
{
    return !is_announced(handle) && first_lost(handle->inode);
}

void fence_inquiry_announce(struct handle *handle, struct waiter *waiter)
{
    const struct fence *fence = &handle->mount->fencing->fence;
    struct fence_inquiry *newest = inquiry_at(list_last(&fence->inquiries));
    handle->fence.announced_loss = fence->loss;
    if (newest)
        waiters_add(&newest->opens, waiter);
    else
        waiter->resume(waiter, 0);
}
