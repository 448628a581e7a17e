/* SPDX-License-Identifier: MIT */
/*
 * notify.c - the thread that takes back what the kernel has cached.
 *
 *     it is applied and visible -> changes.h -> queue -> notifier -> /dev/fuse
 *
 * A notification waits in the kernel: one of an entry for its directory's lock, which a running
 * mkdir holds until we answer it; one of pages for a running READ. So a thread of its own sends it
 * and holds no lock meanwhile. Only unmounting waits for that thread. The queue is bounded: one
 * that runs over becomes "everything".
 *
 * A write cannot wait for that thread: it holds its file's lock, for which unlink(2) waits with the
 * directory's. So *lanes* have threads of their own: one for the pages of writes (coherence.h), and
 * one for sizes (sizes.h), which may wait for all pages of a file.
 *
 * No other thread sends one that can wait. On the loop or on libuv's pool it would occupy what the
 * READ needs for its answer. guard.h says what happens if the daemon is killed meanwhile.
 */
#include "fuse/cache/notify.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "fuse/cache/prune.h"
#include "fuse/mount_state.h"
#include "fuse/request/request.h"

enum {
    QUEUE_MAX = 16 * 1024,
    LOOK_BACK = 4, /* in the queue, for the same inode */
};

/* One notification that is not caused by a batch. */
struct notify_job {
    struct inbox_item item; /* back to the loop, with `done` */
    struct list_link link;
    void (*done)(void *ctx);
    void *ctx;
    uint64_t nodeid; /* the directory's, with a name */
    char name[];
};

bool notify_is_cached_locked(struct notifier *n, uint64_t nodeid)
{
    return n->caches_names || kernel_cache_paths(&n->cache, nodeid);
}

bool notify_is_cached(struct mount *m, uint64_t nodeid)
{
    pthread_mutex_lock(&m->cache.notifier.lock);
    const bool is_cached = notify_is_cached_locked(&m->cache.notifier, nodeid);
    pthread_mutex_unlock(&m->cache.notifier.lock);
    return is_cached;
}

/* ---- The queue (any thread) ---- */

/* The lock keeps the session from being closed meanwhile. */
void notify_take_back_attributes(struct mount *m, uint64_t ino)
{
    if (!m->cache.notifier.closing)
        (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, ino), -1, 0);
}

void notify_take_back_cached(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->cache.notifier.lock);
    if (ino == STORE_ROOT_INO || kernel_cache_paths(&m->cache.notifier.cache, ino))
        notify_take_back_attributes(m, ino);
    pthread_mutex_unlock(&m->cache.notifier.lock);
}

struct invalidation notify_of_name(uint64_t dir, const char *name)
{
    struct invalidation item = {.nodeid = dir};
    snprintf(item.name, sizeof(item.name), "%s", name);
    return item;
}

void notify_append(struct notifier *n, const struct invalidation *item)
{
    if (n->count == n->capacity) {
        n->capacity = n->capacity ? 2 * n->capacity : 64;
        n->queue = memory_realloc(n->queue, n->capacity * sizeof(*n->queue));
    }
    n->queue[n->count++] = *item;
}

/* False if the two extents are apart. */
static bool widen(struct extent *a, struct extent b)
{
    if (a->start == a->end)
        *a = b;
    if (b.start == b.end)
        return true;
    if (a->end < b.start || b.end < a->start)
        return false;
    a->start = a->start < b.start ? a->start : b.start;
    a->end = a->end > b.end ? a->end : b.end;
    return true;
}

/* A batch often changes one file or directory many times. */
static bool merge(struct notifier *n, const struct invalidation *item)
{
    for (uint32_t i = 1; i <= LOOK_BACK && i <= n->count && !item->name[0]; i++) {
        struct invalidation *queued = &n->queue[n->count - i];
        if (queued->nodeid == item->nodeid && !queued->name[0] &&
            widen(&queued->pages, item->pages))
            return true;
    }
    return false;
}

void notify_enqueue(struct notifier *n, struct invalidation item)
{
    pthread_mutex_lock(&n->lock);
    if (n->count >= QUEUE_MAX)
        n->everything = true;
    else if (!n->closing && !merge(n, &item))
        notify_append(n, &item);
    pthread_mutex_unlock(&n->lock);
}

/* Under the lock. */
static bool has_work(const struct notifier *n)
{
    return n->count > 0 || n->everything || n->revocations.invalidated < n->revocations.queued;
}

void notify_wake(struct notifier *n)
{
    if (has_work(n))
        pthread_cond_signal(&n->added);
}

/* ---- Jobs ---- */

/* Under the lock. */
static struct notify_job *add_job(struct notifier *n, struct list *jobs, uint64_t nodeid,
                                  const char *name)
{
    size_t bytes = strlen(name) + 1;
    struct notify_job *job = memory_zalloc(sizeof(*job) + bytes);
    job->nodeid = nodeid;
    memcpy(job->name, name, bytes);
    list_push_back(jobs, &job->link);
    pthread_cond_signal(&n->added);
    return job;
}

void notify_drop_name(struct notifier *n, struct kernel_name name)
{
    add_job(n, &n->dropped, name.dir, name.text);
}

static void on_pages_dropped(struct inbox_item *item)
{
    struct notify_job job = *(struct notify_job *)item;
    memory_free(item);
    job.done(job.ctx);
}

/* With nodeid 0 the job only waits for its turn. */
void notify_drop_pages(struct mount *m, uint64_t nodeid, void (*done)(void *ctx), void *ctx)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    bool waits = !n->closing && (nodeid || n->busy || has_work(n));
    if (waits) {
        struct notify_job *job = add_job(n, &n->awaited, nodeid, "");
        job->done = done;
        job->ctx = ctx;
    }
    pthread_mutex_unlock(&n->lock);
    if (!waits)
        done(ctx);
}

static void on_drained(void *ctx)
{
    struct request *r = ctx;
    r->then(r);
}

void notify_drain(struct request *r, request_fn *then)
{
    r->then = then;
    notify_drop_pages(r->mount, 0, on_drained, r);
}

void notify_drop_pages_later(struct mount *m, uint64_t nodeid)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    if (!n->closing)
        notify_append(n, &(struct invalidation){.nodeid = nodeid, .pages = EXTENT_ALL});
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
}

/* ---- Lanes ---- */

void notify_run(struct mount *m, enum notify_lane_id lane, struct notify_task *task)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    bool runs = !n->closing && !n->suspended;
    if (runs) {
        list_push_back(&n->lanes[lane].tasks, &task->link);
        pthread_cond_signal(&n->lanes[lane].added);
    }
    pthread_mutex_unlock(&n->lock);
    if (!runs)
        task->item.deliver(&task->item);
}

static void *lane_thread(void *arg)
{
    struct notify_lane *lane = arg;
    struct notifier *n = &lane->mount->cache.notifier;
    pthread_mutex_lock(&n->lock);
    while (!list_is_empty(&lane->tasks) || !(n->closing || n->suspended)) {
        struct notify_task *task =
            list_entry(list_pop_front(&lane->tasks), struct notify_task, link);
        if (!task) {
            pthread_cond_wait(&lane->added, &n->lock);
            continue;
        }
        pthread_mutex_unlock(&n->lock);
        task->run(task);
        inbox_put(lane->mount->inbox, &task->item);
        pthread_mutex_lock(&n->lock);
    }
    pthread_mutex_unlock(&n->lock);
    return NULL;
}

struct range_task {
    struct notify_task task;
    struct mount *mount;
    uint64_t nodeid;
    struct extent extent;
    void (*done)(void *ctx);
    void *ctx;
};

/* An empty extent: only the attributes. */
static void invalidate_inode(struct mount *m, uint64_t nodeid, struct extent pages)
{
    const off_t start = pages.start < pages.end ? (off_t)pages.start : -1;
    const off_t bytes = pages.end > INT64_MAX ? 0 : (off_t)(pages.end - pages.start);
    (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, nodeid), start, bytes);
}

static void drop_range(struct notify_task *task)
{
    const struct range_task *t = (struct range_task *)task;
    invalidate_inode(t->mount, t->nodeid, t->extent);
}

static void on_range_dropped(struct inbox_item *item)
{
    const struct range_task t = *(struct range_task *)item;
    memory_free(item);
    t.done(t.ctx);
}

void notify_drop_range(struct mount *m, uint64_t nodeid, uint64_t start, uint64_t end,
                       void (*done)(void *ctx), void *ctx)
{
    struct range_task *t = memory_alloc(sizeof(*t));
    *t = (struct range_task){.task = {.item.deliver = on_range_dropped, .run = drop_range},
                             .mount = m,
                             .nodeid = nodeid,
                             .extent = {start, end},
                             .done = done,
                             .ctx = ctx};
    notify_run(m, NOTIFY_RANGES, &t->task);
}

/* ---- The notifier (without a lock) ---- */

/* What the kernel does not know (any more) is none to take back: -ENOENT. */
static void notify(struct mount *m, const struct invalidation *item)
{
    watchdog_notify_begin(&m->requests.watchdog);
    if (item->name[0])
        (void)fuse_lowlevel_notify_inval_entry(m->session, epoch_kernel_id(m, item->nodeid),
                                               item->name, strlen(item->name));
    else
        invalidate_inode(m, item->nodeid, item->pages);
    watchdog_notify_end(&m->requests.watchdog);
}

/* Under the lock, which it drops meanwhile. False: there was none. */
static bool run_job(struct mount *m, struct list *jobs)
{
    struct notifier *n = &m->cache.notifier;
    struct notify_job *job = list_entry(list_pop_front(jobs), struct notify_job, link);
    if (!job)
        return false;
    pthread_mutex_unlock(&n->lock);
    struct invalidation item = notify_of_name(job->nodeid, job->name);
    item.pages = EXTENT_ALL;
    if (!n->closing && job->nodeid)
        notify(m, &item);
    job->item.deliver = on_pages_dropped;
    if (job->done)
        inbox_put(m->inbox, &job->item);
    else
        memory_free(job);
    pthread_mutex_lock(&n->lock);
    return true;
}

static void append_known(void *ctx, uint64_t nodeid, struct kernel_name name)
{
    struct invalidation item = name.text
                                   ? notify_of_name(name.dir, name.text)
                                   : (struct invalidation){.nodeid = nodeid, .pages = EXTENT_ALL};
    notify_append(ctx, &item);
}

static void append_cached(void *ctx, uint64_t nodeid, struct kernel_name name)
{
    if (notify_is_cached_locked(ctx, name.text ? name.dir : nodeid))
        append_known(ctx, nodeid, name);
}

static void notify_open(struct mount *m)
{
    pthread_mutex_lock(&m->files.open_lock);
    const struct map *maps[] = {&m->files.inodes, &m->files.aliases};
    uint64_t *numbers = memory_alloc((maps[0]->count + maps[1]->count + 1) * sizeof(*numbers));
    size_t count = 0;
    for (int k = 0; k < 2; k++)
        map_for_each (link, maps[k])
            numbers[count++] = link->key;
    pthread_mutex_unlock(&m->files.open_lock);
    for (size_t i = 0; i < count; i++)
        notify(m, &(struct invalidation){.nodeid = numbers[i], .pages = EXTENT_ALL});
    memory_free(numbers);
}

/*
 * Whether the tree has under this name what the kernel has. Invalidating it would detach what is
 * mounted beneath, and fail getcwd(2) there. A later change queues its own invalidation.
 */
static bool is_current_name(struct mount *m, const struct invalidation *item)
{
    struct notifier *n = &m->cache.notifier;
    struct store_attr attr;
    if (store_lookup(m->store, item->nodeid, item->name, strlen(item->name), &attr) < 0)
        return false;
    pthread_mutex_lock(&n->lock);
    bool is_current = kernel_cache_is_sure_of(
        &n->cache, (struct kernel_name){item->nodeid, item->name}, attr.ino);
    pthread_mutex_unlock(&n->lock);
    return is_current;
}

/* Under the lock, which it drops meanwhile: takes back what has come together. */
static void work_off(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    bool everything = n->everything;
    uint32_t queued = n->count;
    const bool is_behind = everything && store_applied_index(m->store) < n->inherited_index;
    if (everything && (n->caches_names || n->cache.had_volumes)) {
        kernel_cache_list(&n->cache, append_cached, n);
        n->has_unchecked_names = is_behind;
    }
    struct invalidation *items = n->queue;
    uint32_t count = n->count;
    uint64_t revoked = n->revocations.queued;
    n->queue = NULL;
    n->count = n->capacity = 0;
    n->everything = false;
    n->busy = true;
    pthread_mutex_unlock(&n->lock);
    for (uint32_t i = 0; i < count && !n->closing; i++)
        if (i < queued || !items[i].name[0])
            notify(m, &items[i]);
    if (everything)
        notify_open(m);
    /* Last, since the check may wait for the disk. */
    for (uint32_t i = queued; i < count && !n->closing && !is_behind; i++)
        if (items[i].name[0] && !is_current_name(m, &items[i]))
            notify(m, &items[i]);
    memory_free(items);
    pthread_mutex_lock(&n->lock);
    n->busy = false;
    if (n->revocations.invalidated < revoked)
        n->revocations.invalidated_us = clock_mono_us();
    n->revocations.invalidated = revoked;
}

/* Under the lock, which it drops meanwhile. False: no batch was due. */
static bool prune(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    uint64_t nodeids[PRUNE_BATCH];
    if (!n->prunes || n->prune_due < PRUNE_BATCH || n->closing)
        return false;
    n->prune_due -= PRUNE_BATCH;
    for (int i = 0; i < PRUNE_BATCH; i++)
        nodeids[i] = epoch_kernel_id(m, kernel_cache_rotate(&n->cache));
    pthread_mutex_unlock(&n->lock);
    watchdog_notify_begin(&m->requests.watchdog);
    int status = prune_send(fuse_session_fd(m->session), nodeids);
    watchdog_notify_end(&m->requests.watchdog);
    pthread_mutex_lock(&n->lock);
    n->prunes = status != -EINVAL;
    return true;
}

static void *notifier_thread(void *arg)
{
    struct mount *m = arg;
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    while (!n->suspended) {
        /* Some of each in turn, so that none starves; awaited jobs after what was queued before. */
        struct list awaited;
        list_init(&awaited);
        list_splice(&awaited, &n->awaited);
        bool worked = has_work(n) && !n->closing && !(n->holds_back && list_is_empty(&awaited));
        if (worked)
            work_off(m);
        while (run_job(m, &awaited))
            worked = true;
        worked = run_job(m, &n->dropped) || worked;
        worked = prune(m) || worked;
        if (!worked && n->closing)
            break;
        n->sleeps = !worked;
        if (n->sleeps)
            pthread_cond_wait(&n->added, &n->lock);
        n->sleeps = false;
    }
    pthread_mutex_unlock(&n->lock);
    return NULL;
}

/* ---- Beginning and end ---- */

void notify_init(struct mount *m, bool caches_names)
{
    struct notifier *n = &m->cache.notifier;
    n->caches_names = caches_names;
    n->prunes = !caches_names;
    pthread_mutex_init(&n->lock, NULL);
    pthread_cond_init(&n->added, NULL);
    for (int i = 0; i < NOTIFY_LANES; i++) {
        n->lanes[i].mount = m;
        pthread_cond_init(&n->lanes[i].added, NULL);
        list_init(&n->lanes[i].tasks);
    }
    list_init(&n->awaited);
    list_init(&n->dropped);
    kernel_cache_init(&n->cache);
}

void notify_start(struct mount *m)
{
    static const char *const names[NOTIFY_LANES] = {"ranges", "sizes"};
    struct notifier *n = &m->cache.notifier;
    thread_start(&n->thread, "notifier", notifier_thread, m);
    for (int i = 0; i < NOTIFY_LANES; i++)
        thread_start(&n->lanes[i].thread, names[i], lane_thread, &n->lanes[i]);
    n->started = true;
}

/* Once `closing` or `suspended` is set. */
static void join_threads(struct notifier *n)
{
    for (int i = 0; i < NOTIFY_LANES; i++) {
        pthread_cond_signal(&n->lanes[i].added);
        pthread_join(n->lanes[i].thread, NULL);
    }
    pthread_join(n->thread, NULL);
}

void notify_stop(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    n->closing = true;
    pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
    if (n->started)
        join_threads(n);
}

void notify_free(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    kernel_cache_close(&n->cache);
    memory_free(n->queue);
    pthread_cond_destroy(&n->added);
    for (int i = 0; i < NOTIFY_LANES; i++)
        pthread_cond_destroy(&n->lanes[i].added);
    pthread_mutex_destroy(&n->lock);
}

/* ---- A restart in place ---- */

void notify_hold_back(struct mount *m, bool holds_back)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    if (n->holds_back && !holds_back)
        pthread_cond_signal(&n->added);
    n->holds_back = holds_back;
    pthread_mutex_unlock(&n->lock);
}

bool notify_suspend(struct mount *m)
{
    struct notifier *n = &m->cache.notifier;
    pthread_mutex_lock(&n->lock);
    bool suspended = n->suspended = n->suspended || n->sleeps;
    if (suspended)
        pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
    return suspended;
}

static void save_invalidation(uint64_t nodeid, bool pages, const char *name, struct handover *h)
{
    const struct handover_invalidation record = {.nodeid = nodeid, .pages = pages};
    handover_add(h, HANDOVER_INVALIDATION, record);
    handover_add_data(h, name, strlen(name));
}

void notify_save(struct mount *m, struct handover *h)
{
    struct notifier *n = &m->cache.notifier;
    join_threads(n);
    for (uint32_t i = 0; i < n->count; i++)
        save_invalidation(n->queue[i].nodeid, n->queue[i].pages.end > 0, n->queue[i].name, h);
    list_for_each (link, &n->dropped) {
        const struct notify_job *job = list_entry(link, struct notify_job, link);
        save_invalidation(job->nodeid, true, job->name, h);
    }
    kernel_cache_save(&n->cache, h);
}

void notify_restore(struct mount *m, const struct handover *h, bool cached_names)
{
    struct handover_invalidation record;
    handover_for_each (cursor, h, HANDOVER_INVALIDATION, record) {
        struct invalidation item = notify_of_name(record.nodeid, cursor.data);
        item.pages = record.pages ? EXTENT_ALL : (struct extent){0};
        notify_append(&m->cache.notifier, &item);
    }
    kernel_cache_restore(&m->cache.notifier.cache, h);
    if (cached_names && !m->cache.notifier.caches_names) /* no change would invalidate them */
        kernel_cache_list(&m->cache.notifier.cache, append_known, &m->cache.notifier);
    m->requests.op_stats.kernel_inodes = m->cache.notifier.cache.inodes.count;
}
