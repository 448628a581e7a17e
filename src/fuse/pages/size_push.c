/* SPDX-License-Identifier: MIT */
#include "fuse/pages/size_push.h"

#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/pages/layer.h"
#include "fuse/rewrite/deferred.h"

/* Within which a caller is taken to act on an answer. */
static constexpr uint64_t ANSWER_US = 1'000'000;

/* It counts as running, and as a settling. */
struct push {
    struct notify_task task;
    struct inode *inode; /* a reference */
    struct list requests;
    bool is_doubted;         /* rule 4 */
    uint64_t repeated_bytes; /* for which an earlier push or an open has dropped pages; or 0 */
    struct store_attr attr;  /* ino 0: it is yet to be read */
    bool needs_drop;         /* of cached pages, before it runs again */

    /* Under open_lock. */
    bool is_cancelled;
    uint64_t sent_bytes; /* 0: it has not gone to the kernel */
};

static void begin_due(struct mount *m);

/* ---- The thread ---- */

/*
 * The kernel sets the size before it copies the byte. That byte is at an unreadable address, so the
 * call fails with EFAULT and changes no page: a mapping may have stored to that byte.
 */
void size_push_send(struct mount *m, uint64_t nodeid, uint64_t bytes)
{
    debug_assert_thread("sizes");
    struct {
        struct fuse_out_header header;
        struct fuse_notify_store_out store;
    } n = {.header = {.len = sizeof(n) + 1, .error = FUSE_NOTIFY_STORE},
           .store = {.nodeid = epoch_kernel_id(m, nodeid), .offset = bytes - 1, .size = 1}};
    const struct iovec parts[] = {{&n, sizeof(n)}, {nullptr, 1}};
    /* Not writev(3), whose buffers a sanitizer checks. */
    (void)syscall(SYS_writev, fuse_session_fd(m->session), parts, 2);
}

/*
 * Cached pages are dropped after the size is read: the last one has zeros beyond the old end. That
 * may wait for their writeback, so it is left to another thread than the one that all sizes need.
 */
static void run(struct notify_task *task)
{
    struct push *p = (struct push *)task;
    struct mount *m = p->inode->mount;
    struct kernel_size *k = &p->inode->pages.size;
    const uint64_t ino = p->inode->link.key;
    if (!p->attr.ino) {
        if (store_getattr(m->store, ino, &p->attr) < 0 || !S_ISREG(p->attr.mode))
            return;
        if (p->repeated_bytes)
            p->attr.size_bytes = min_of(p->attr.size_bytes, p->repeated_bytes);
        p->needs_drop = p->inode->paged && !p->repeated_bytes;
    }
    if (p->needs_drop)
        return;
    struct store_attr attr = p->attr;
    pthread_mutex_lock(&m->files->open_lock);
    if (k->attr.version > attr.version)
        attr.size_bytes = min_of(attr.size_bytes, k->attr.size_bytes);
    const uint64_t bytes = p->sent_bytes = p->is_cancelled ? 0 : attr.size_bytes;
    k->most_bytes = max_of(k->most_bytes, bytes);
    pthread_mutex_unlock(&m->files->open_lock);
    if (bytes > 0)
        size_push_send(m, ino, bytes);
}

/* ---- Files that are due ---- */

static void enqueue(struct inode *inode)
{
    debug_assert_locked(&inode->mount->files->open_lock);
    list_unlink(&inode->pages.push.of_due);
    list_push_back(&inode->mount->pages->pushes.due, &inode->pages.push.of_due);
}

static void make_due(struct inode *inode)
{
    inode->pages.push.repeated_bytes = 0;
    enqueue(inode);
}

static void on_retry(struct timer *timer)
{
    begin_due(map_entry(timer, struct pages_layer, pushes.retry)->mount);
}

static void retry_later(struct mount *m)
{
    struct timer *retry = &m->pages->pushes.retry;
    retry->expired = on_retry;
    if (!timer_runs(retry))
        timer_start(m->timers, retry, TIMER_10_MS);
}

static void on_repeat(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct pages_layer, pushes.repeat)->mount;
    pthread_mutex_lock(&m->files->open_lock);
    list_splice(&m->pages->pushes.due, &m->pages->pushes.doubted);
    pthread_mutex_unlock(&m->files->open_lock);
    begin_due(m);
}

static void repeat_later(struct inode *inode, uint64_t bytes)
{
    struct mount *m = inode->mount;
    struct size_pushes *pushes = &m->pages->pushes;
    pthread_mutex_lock(&m->files->open_lock);
    if (!list_is_linked(&inode->pages.push.of_due)) {
        inode->pages.push.repeated_bytes = bytes;
        list_push_back(&pushes->doubted, &inode->pages.push.of_due);
    }
    pthread_mutex_unlock(&m->files->open_lock);
    pushes->repeat.expired = on_repeat;
    if (!timer_runs(&pushes->repeat))
        timer_start(m->timers, &pushes->repeat, TIMER_250_MS);
}

void size_push_note_answer(struct inode *inode)
{
    inode->pages.push.doubted_until_us = clock_mono_us() + stretched(ANSWER_US);
}

void size_push_now(struct inode *inode)
{
    struct mount *m = inode->mount;
    pthread_mutex_lock(&m->files->open_lock);
    make_due(inode);
    pthread_mutex_unlock(&m->files->open_lock);
    begin_due(m);
}

void size_push_later(struct inode *inode)
{
    retry_later(inode->mount);
    size_push_now(inode);
}

/* The open has dropped all older pages, and later ones have the content up to that size. */
void size_push_missed(struct inode *inode, uint64_t bytes)
{
    struct mount *m = inode->mount;
    pthread_mutex_lock(&m->files->open_lock);
    if (bytes > 0 && !list_is_linked(&inode->pages.push.of_due)) {
        inode->pages.push.repeated_bytes = bytes;
        enqueue(inode);
    }
    pthread_mutex_unlock(&m->files->open_lock);
    retry_later(m);
}

static void on_woken(struct inbox_item *item)
{
    struct mount *m = map_entry(item, struct pages_layer, pushes.wake)->mount;
    pthread_mutex_lock(&m->cache->notifier.lock);
    m->pages->pushes.is_waking = false;
    pthread_mutex_unlock(&m->cache->notifier.lock);
    begin_due(m);
}

/* The loop outlasts the notifier, so the item is delivered before the mount is freed. */
static void wake_loop(struct mount *m)
{
    struct size_pushes *pushes = &m->pages->pushes;
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    if (!pushes->is_waking && !n->closing && !n->suspended) {
        pushes->is_waking = true;
        pushes->wake.deliver = on_woken;
        inbox_put(m->inbox, &pushes->wake);
    }
    pthread_mutex_unlock(&n->lock);
}

/* The kernel follows this node's own changes, unless they time out. */
static bool note_change(struct inode *inode, const struct store_change *change)
{
    const uint64_t bytes = change->attr.size_bytes;
    const bool is_resized = bytes != inode->pages.push.seen_bytes || change->emptied;
    inode->pages.push.seen_bytes = bytes;
    return is_resized && bytes > 0 && (!change->local || inode->pages.size.has_lost_change);
}

/* With consistency=local. Before the open files are searched, so that an OPEN misses no change. */
static void note_written(struct notifier *n, const struct store_change *items, uint32_t count)
{
    pthread_mutex_lock(&n->lock);
    for (const struct store_change *change = items; change < items + count; change++) {
        const bool is_content = change->data || change->attr.version >= change->index;
        const bool may_grow = is_content && !change->local && S_ISREG(change->attr.mode);
        struct kernel_volume *v = may_grow ? kernel_cache_volume(&n->cache, change->ino) : nullptr;
        if (v)
            v->written_us = clock_mono_us();
    }
    pthread_mutex_unlock(&n->lock);
}

/*
 * In a cached volume a reader's size is settled already. A snapshot or a restart names no files, so
 * then all writers count for a while.
 */
bool size_push_take_missed(const struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    if (!n->caches_names)
        return !handle_reads(r->handle) && cached_may_have_old_size(r);
    pthread_mutex_lock(&n->lock);
    struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    const uint64_t replaced_us = n->revocations.replaced_us;
    const bool is_unknown = replaced_us && r->since_us < replaced_us + ANSWER_US;
    const bool may_be_old = v && (v->written_us || (is_unknown && handle_writes(r->handle)));
    if (v)
        v->written_us = 0;
    pthread_mutex_unlock(&n->lock);
    return may_be_old;
}

void size_push_note_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    bool any = false;
    if (m->cache->notifier.caches_names)
        note_written(&m->cache->notifier, items, count);
    pthread_mutex_lock(&m->files->open_lock);
    for (const struct store_change *change = items; change < items + count; change++) {
        const bool has_size = store_change_is_of_inode(change) && change->attr.ino;
        struct inode *inode = has_size ? inode_find(m, change->ino) : nullptr;
        if (inode && note_change(inode, change)) {
            make_due(inode);
            any = true;
        }
    }
    pthread_mutex_unlock(&m->files->open_lock);
    if (any)
        wake_loop(m);
}

void size_push_all(struct mount *m)
{
    pthread_mutex_lock(&m->files->open_lock);
    map_for_each (link, &m->files->inodes) {
        struct inode *inode = map_entry(link, struct inode, link);
        inode->pages.push.seen_bytes = 0;
        if (!nodeid_is_own(link->key))
            make_due(inode);
    }
    const bool any = !list_is_empty(&m->pages->pushes.due);
    pthread_mutex_unlock(&m->files->open_lock);
    if (any)
        wake_loop(m);
}

/* ---- Pushing ---- */

static void on_dropped(void *ctx)
{
    struct push *p = ctx;
    p->needs_drop = false;
    notify_run(p->inode->mount, NOTIFY_SIZES, &p->task);
}

static void on_pushed(struct inbox_item *item)
{
    debug_assert_thread("loop");
    struct push *p = (struct push *)item;
    struct inode *inode = p->inode;
    struct mount *m = inode->mount;
    if (p->needs_drop) {
        notify_drop_pages(m, inode->link.key, on_dropped, p);
        return;
    }
    inode->pages.push.running = nullptr;
    if (p->is_cancelled && p->sent_bytes)
        size_refresh_note_hidden(inode, p->sent_bytes);
    if (p->is_cancelled)
        size_push_later(inode); /* the request may fail */
    else if (p->is_doubted && p->sent_bytes)
        repeat_later(inode, p->sent_bytes);
    count_down(m->pages->sizes.settlings);
    waiters_resume(&p->requests, 0);
    inode_put(inode);
    memory_free(p);
    begin_due(m);
    mount_ran(m);
}

static void begin(struct inode *inode)
{
    struct mount *m = inode->mount;
    struct push *p = memory_alloc(sizeof(*p));
    *p = (struct push){.task = {.item.deliver = on_pushed, .run = run},
                       .inode = inode_get(m, inode->link.key)};
    list_init(&p->requests);
    p->is_doubted = inode->remote_version && clock_mono_us() < inode->pages.push.doubted_until_us;
    pthread_mutex_lock(&m->files->open_lock);
    p->repeated_bytes = inode->pages.push.repeated_bytes;
    pthread_mutex_unlock(&m->files->open_lock);
    inode->pages.push.running = p;
    m->pages->sizes.settlings++;
    m->running++;
    notify_run(m, NOTIFY_SIZES, &p->task);
}

static bool sets_size(const struct request *r)
{
    return r->opcode == FUSE_SETATTR || (r->opcode == FUSE_OPEN && (r->fi.flags & O_TRUNC));
}

static bool must_wait(struct inode *inode, bool has_other_access)
{
    struct mount *m = inode->mount;
    if (deferred_hides_content(inode) || m->hooks->is_buffering(m, inode->link.key))
        return true;
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (r->nodeid == inode->link.key &&
            (sets_size(r) || (r->opcode == FUSE_GETATTR && has_other_access)))
            return true;
    return false;
}

/* A mount that is coming to rest, for a restart or a new epoch, needs all work to end. */
static bool may_push(struct mount *m)
{
    return m->intake.open && !m->intake.holds_back && m->epoch->state == EPOCH_SERVING &&
           store_applied_index(m->store) >= m->cache->notifier.inherited_index;
}

/* Takes a file that has no push yet from that list. Those before it are due again. */
static struct inode *take_next(struct mount *m, struct list *files, bool *has_other_access)
{
    struct inode *inode;
    pthread_mutex_lock(&m->files->open_lock);
    while ((inode = list_entry(list_pop_front(files), struct inode, pages.push.of_due)) &&
           inode->pages.push.running)
        enqueue(inode);
    *has_other_access = inode && inode->pages.size.has_other_access;
    pthread_mutex_unlock(&m->files->open_lock);
    return inode;
}

static void begin_due(struct mount *m)
{
    debug_assert_thread("loop");
    if (m->cache->notifier.closing || m->cache->notifier.suspended ||
        timer_runs(&m->pages->pushes.retry))
        return;
    struct list files;
    list_init(&files);
    pthread_mutex_lock(&m->files->open_lock);
    list_splice(&files, &m->pages->pushes.due);
    pthread_mutex_unlock(&m->files->open_lock);
    bool has_other_access;
    for (struct inode *inode; (inode = take_next(m, &files, &has_other_access));) {
        if (may_push(m) && !must_wait(inode, has_other_access)) {
            begin(inode);
            continue;
        }
        pthread_mutex_lock(&m->files->open_lock);
        enqueue(inode);
        pthread_mutex_unlock(&m->files->open_lock);
        retry_later(m);
    }
}

bool size_push_hold(struct request *r)
{
    debug_assert_thread("loop");
    const struct inode *inode = sets_size(r) ? inode_find(r->mount, r->nodeid) : nullptr;
    struct push *p = inode ? inode->pages.push.running : nullptr;
    if (!p)
        return false;
    pthread_mutex_lock(&r->mount->files->open_lock);
    p->is_cancelled = true;
    const bool waits = p->sent_bytes > 0 && !inode->paged;
    pthread_mutex_unlock(&r->mount->files->open_lock);
    if (waits) {
        request_park(r, &p->requests, flow_retry);
        request_mark_wait(r, WATCHDOG_KERNEL);
    }
    return waits;
}
