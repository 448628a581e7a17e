/* SPDX-License-Identifier: MIT */
/*
 * notify.c - the thread that takes back what the kernel has cached.
 *
 *     it is applied and visible -> notify_changes() -> queue -> notifier -> /dev/fuse
 *
 * A notification waits in the kernel: one of an entry for its directory's lock, which a running
 * mkdir holds until we answer it; one of pages for a running READ. So a thread of its own sends it
 * and holds no lock meanwhile. Only unmounting waits for that thread. The queue is bounded: one
 * that runs over becomes "everything".
 *
 * A write cannot wait for that thread: it holds its file's lock, for which unlink(2) waits with the
 * directory's. So a second thread invalidates the pages of writes (coherence.h), and nothing else.
 *
 * No other thread sends one that can wait. On the loop or on libuv's pool it would occupy what the
 * READ needs for its answer. guard.h says what happens if the daemon is killed meanwhile.
 *
 * An answer computed before a change may reach the kernel after the change's notification, and
 * would then stay for ever. So only those answers may be kept that the kernel itself orders:
 *
 *     entries     a first LOOKUP and READDIRPLUS hold the directory's lock until their answer is
 *                 in the cache, and the notification takes it; a repeated LOOKUP confirms a name
 *                 that the notification has unhashed
 *     attributes  of GETATTR alone: the kernel drops an answer that was asked for before the last
 *                 notification. Those of LOOKUP, SETATTR … are kept for no time
 *     absence     is never kept, nor is CREATE's entry, which may come to nothing
 *
 * The root's attributes are kept in any mode: every path walk needs them, and they are the one
 * thing that is shown as this replica has it. They are taken back by the thread that applies,
 * before the changes are answered, so that their callers see them changed. This one notification
 * waits for nothing: for attributes alone the kernel (fuse_reverse_inval_inode) takes the inode's
 * spin lock, and shared the lock under which a superblock ends, when no request runs.
 */
#include "fuse/cache/notify.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/rare.h"
#include "base/thread.h"
#include "fuse/cache/prune.h"
#include "fuse/file/inode.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"

enum {
    QUEUE_MAX = 16 * 1024,
    LOOK_BACK = 4, /* in the queue, for the same inode */
    CACHE_SECONDS = 24 * 3600,
};

/* Of a name in the directory `nodeid`; without one, of that inode's attributes. */
struct invalidation {
    uint64_t nodeid;
    bool pages; /* too */
    char name[NAME_MAX + 1];
};

/* One notification that is not caused by a batch. */
struct notify_job {
    struct inbox_item item; /* back to the loop, with `done` */
    struct list_link link;
    void (*done)(void *ctx);
    void *ctx;
    uint64_t nodeid; /* the directory's, with a name */
    off_t offset;    /* of a range */
    off_t bytes;     /* 0: all that follows */
    char name[];
};

/* ---- What the kernel is told ---- */

static bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

double notify_entry_timeout(const struct mount *m, uint64_t parent, const char *name)
{
    return m->notifier.caches_names && !nodeid_is_local(parent) && !is_dots(name) ? CACHE_SECONDS
                                                                                  : 0;
}

/* Under the lock: the cache had `before` inodes. */
static void count_inodes(struct mount *m, size_t before)
{
    struct notifier *n = &m->notifier;
    size_t count = m->op_stats.kernel_inodes = n->cache.inodes.count;
    if (count <= PRUNE_KEPT)
        n->prune_due = 0;
    else if (n->prunes && count > before)
        n->prune_due += PRUNE_PER_INODE;
    if (n->prunes && count > before && rare(RARE_PRUNE))
        n->prune_due = PRUNE_BATCH;
    if (n->prune_due >= PRUNE_BATCH)
        pthread_cond_signal(&n->added);
}

bool notify_told(struct mount *m, uint64_t parent, const char *name, uint64_t nodeid, bool is_dir,
                 bool unless_doomed)
{
    struct notifier *n = &m->notifier;
    uint64_t ino = nodeid_ino(nodeid);
    bool named = *name && !is_dots(name);
    pthread_mutex_lock(&n->lock);
    bool told = !unless_doomed || n->doomed[ino % NOTIFY_DOOMED] != ino;
    size_t before = n->cache.inodes.count;
    if (told)
        kernel_cache_add(&n->cache, nodeid, is_dir,
                         (struct kernel_name){parent, named ? name : NULL});
    count_inodes(m, before);
    pthread_mutex_unlock(&n->lock);
    return told;
}

void notify_forgotten(struct mount *m, uint64_t nodeid, uint64_t lookups)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    size_t before = n->cache.inodes.count;
    kernel_cache_forget(&n->cache, nodeid, lookups);
    count_inodes(m, before);
    pthread_mutex_unlock(&n->lock);
}

void notify_unlinked(struct mount *m, struct kernel_name name)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    kernel_cache_unlink(&n->cache, name);
    pthread_mutex_unlock(&n->lock);
}

void notify_renamed(struct mount *m, struct kernel_name from, struct kernel_name to, bool exchange)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    kernel_cache_rename(&n->cache, from, to, exchange);
    pthread_mutex_unlock(&n->lock);
}

bool notify_holds(struct mount *m, uint64_t ino)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    bool holds =
        kernel_cache_has(&n->cache, ino) || kernel_cache_has(&n->cache, NODEID_LOCAL | ino);
    if (!holds)
        n->doomed[ino % NOTIFY_DOOMED] = ino;
    pthread_mutex_unlock(&n->lock);
    return holds;
}

/* False if the kernel has just been told to forget attributes, which the store still shows. */
static bool note_attributes(struct notifier *n, uint64_t nodeid, const struct store_attr *attr)
{
    pthread_mutex_lock(&n->lock);
    kernel_cache_set_access(&n->cache, nodeid, attr);
    bool lasting = n->revocations.queued == n->revocations.made;
    pthread_mutex_unlock(&n->lock);
    return lasting;
}

/* Not of what only this node has: a pending change, an alias, a private copy. */
double notify_attr_timeout(struct mount *m, uint64_t nodeid, const struct store_attr *attr)
{
    bool caches_names = m->notifier.caches_names;
    if (caches_names && !note_attributes(&m->notifier, nodeid, attr))
        return 0;
    if (nodeid == STORE_ROOT_INO)
        return CACHE_SECONDS;
    if (!caches_names || nodeid != attr->ino || attr->nlink == 0)
        return 0;
    const struct inode *inode = inode_find(m, nodeid);
    return inode && inode->pending ? 0 : CACHE_SECONDS;
}

/* ---- Changes (any thread) ---- */

/* The lock keeps the session from being closed meanwhile. */
void notify_take_back_attributes(struct mount *m, uint64_t ino)
{
    if (!m->notifier.closing)
        (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, ino), -1, 0);
}

static void take_back_root(struct mount *m)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    notify_take_back_attributes(m, STORE_ROOT_INO);
    pthread_mutex_unlock(&n->lock);
}

static struct invalidation of_name(uint64_t dir, const char *name)
{
    struct invalidation item = {.nodeid = dir};
    snprintf(item.name, sizeof(item.name), "%s", name);
    return item;
}

static void append(struct notifier *n, const struct invalidation *item)
{
    if (n->count == n->capacity) {
        n->capacity = n->capacity ? 2 * n->capacity : 64;
        n->queue = memory_realloc(n->queue, n->capacity * sizeof(*n->queue));
    }
    n->queue[n->count++] = *item;
}

/* A batch often changes one file or directory many times. */
static bool merge(struct notifier *n, const struct invalidation *item)
{
    for (uint32_t i = 1; i <= LOOK_BACK && i <= n->count && !item->name[0]; i++) {
        struct invalidation *queued = &n->queue[n->count - i];
        if (queued->nodeid == item->nodeid && !queued->name[0]) {
            queued->pages = queued->pages || item->pages;
            return true;
        }
    }
    return false;
}

static void enqueue(struct notifier *n, struct invalidation item)
{
    pthread_mutex_lock(&n->lock);
    if (n->count >= QUEUE_MAX)
        n->everything = true;
    else if (!n->closing && !merge(n, &item))
        append(n, &item);
    pthread_mutex_unlock(&n->lock);
}

static bool has_pages(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->open_lock);
    const struct inode *inode = inode_find(m, ino);
    bool paged = inode && inode->paged;
    pthread_mutex_unlock(&m->open_lock);
    return paged;
}

/* Without cached names only the pages of open files matter. */
static void invalidate_inode(struct mount *m, const struct store_change *change)
{
    if (change->kind == STORE_CHANGE_REWRITE_END || change->repeated)
        return;
    if (change->created && !change->data)
        return; /* the kernel has cached nothing of it */
    if (m->notifier.caches_names || (change->data && has_pages(m, change->ino)))
        enqueue(&m->notifier, (struct invalidation){.nodeid = change->ino, .pages = change->data});
}

/* Absence is not cached, so only names that stood for an inode matter. */
static void invalidate_names(struct notifier *n, const struct store_change *change)
{
    if (change->kind == STORE_CHANGE_UNLINK || change->other)
        enqueue(n, of_name(change->name.dir, change->name.text));
    if (store_change_is_rename(change))
        enqueue(n, of_name(change->from.dir, change->from.text));
}

/* Under the lock. */
static bool has_work(const struct notifier *n)
{
    return n->count > 0 || n->everything || n->revocations.invalidated < n->revocations.queued;
}

void notify_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    struct notifier *n = &m->notifier;
    bool root = false;
    for (const struct store_change *change = items; change < items + count; change++) {
        if (change->ino == STORE_ROOT_INO)
            root = true;
        else if (store_change_is_of_inode(change))
            invalidate_inode(m, change);
        else if (n->caches_names)
            invalidate_names(n, change);
    }
    pthread_mutex_lock(&n->lock);
    n->revocations.queued = n->revocations.made;
    if (has_work(n))
        pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
    if (root)
        take_back_root(m);
}

void mount_snapshot_removed(struct mount *m, const char *name)
{
    struct notifier *n = &m->notifier;
    struct invalidation item = of_name(NODEID_SNAPSHOTS, name);
    pthread_mutex_lock(&n->lock);
    append(n, &item);
    pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
}

void notify_everything(struct mount *m)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    n->everything = true;
    n->revocations.queued = ++n->revocations.made;
    n->revocations.after_index = store_applied_index(m->store);
    pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
    take_back_root(m);
}

/* ---- The end of an epoch ---- */

void notify_list_directories(struct mount *m, kernel_cache_each_fn *each, void *ctx)
{
    pthread_mutex_lock(&m->notifier.lock);
    kernel_cache_list_directories(&m->notifier.cache, each, ctx);
    pthread_mutex_unlock(&m->notifier.lock);
}

struct forgetting {
    struct mount *mount;
    const struct map *carried;
    struct array *stale;
};

/* Names in a stale directory cannot be reached without its attributes. */
static void invalidate_stale(void *ctx, uint64_t nodeid, struct kernel_name name)
{
    const struct forgetting *f = ctx;
    struct notifier *n = &f->mount->notifier;
    if (!name.text) {
        const struct stale_inode inode = {nodeid, epoch_kernel_id(f->mount, nodeid),
                                          kernel_cache_type(&n->cache, nodeid)};
        array_append(f->stale, &inode, sizeof(inode));
        notify_take_back_attributes(f->mount, nodeid);
    } else if (n->caches_names && (name.dir == STORE_ROOT_INO || map_find(f->carried, name.dir))) {
        const struct invalidation item = of_name(name.dir, name.text);
        append(n, &item);
    }
}

void notify_forget_all_but(struct mount *m, const struct map *carried, struct array *stale)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    size_t before = n->cache.inodes.count;
    kernel_cache_forget_all_but(&n->cache, carried, invalidate_stale,
                                &(struct forgetting){m, carried, stale});
    count_inodes(m, before);
    pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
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

static void add_name_job(void *ctx, struct kernel_name name)
{
    struct notifier *n = ctx;
    add_job(n, &n->dropped, name.dir, name.text);
}

void notify_drop_names(struct mount *m, uint64_t ino)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    if (!n->closing) {
        kernel_cache_take_names(&n->cache, ino, add_name_job, n);
        kernel_cache_take_names(&n->cache, NODEID_LOCAL | ino, add_name_job, n);
    }
    pthread_mutex_unlock(&n->lock);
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
    struct notifier *n = &m->notifier;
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
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    if (!n->closing)
        add_job(n, &n->dropped, nodeid, "");
    pthread_mutex_unlock(&n->lock);
}

void notify_drop_range(struct mount *m, uint64_t nodeid, uint64_t start, uint64_t end,
                       void (*done)(void *ctx), void *ctx)
{
    struct notifier *n = &m->notifier;
    struct notify_job *job = memory_alloc(sizeof(*job));
    *job = (struct notify_job){.item.deliver = on_pages_dropped,
                               .done = done,
                               .ctx = ctx,
                               .nodeid = nodeid,
                               .offset = (off_t)start,
                               .bytes = end > INT64_MAX ? 0 : (off_t)(end - start)};
    pthread_mutex_lock(&n->lock);
    bool waits = !n->closing && !n->suspended;
    if (waits) {
        list_push_back(&n->ranges, &job->link);
        pthread_cond_signal(&n->range_added);
    }
    pthread_mutex_unlock(&n->lock);
    if (!waits)
        on_pages_dropped(&job->item);
}

/* ---- The notifier (without a lock) ---- */

/* What the kernel does not know (any more) is none to take back: -ENOENT. */
static void notify(struct mount *m, const struct invalidation *item)
{
    struct fuse_session *se = m->session;
    uint64_t id = epoch_kernel_id(m, item->nodeid);
    watchdog_notify_begin(&m->watchdog);
    if (item->name[0])
        (void)fuse_lowlevel_notify_inval_entry(se, id, item->name, strlen(item->name));
    else
        (void)fuse_lowlevel_notify_inval_inode(se, id, item->pages ? 0 : -1, 0);
    watchdog_notify_end(&m->watchdog);
}

/* Under the lock, which it drops meanwhile. False: there was none. */
static bool run_job(struct mount *m, struct list *jobs)
{
    struct notifier *n = &m->notifier;
    struct notify_job *job = list_entry(list_pop_front(jobs), struct notify_job, link);
    if (!job)
        return false;
    pthread_mutex_unlock(&n->lock);
    struct invalidation item = of_name(job->nodeid, job->name);
    item.pages = true;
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
    struct invalidation item = name.text ? of_name(name.dir, name.text)
                                         : (struct invalidation){.nodeid = nodeid, .pages = true};
    append(ctx, &item);
}

static void notify_open(struct mount *m)
{
    pthread_mutex_lock(&m->open_lock);
    const struct map *maps[] = {&m->inodes, &m->aliases};
    uint64_t *numbers = memory_alloc((maps[0]->count + maps[1]->count + 1) * sizeof(*numbers));
    size_t count = 0;
    for (int k = 0; k < 2; k++)
        map_for_each (link, maps[k])
            numbers[count++] = link->key;
    pthread_mutex_unlock(&m->open_lock);
    for (size_t i = 0; i < count; i++)
        notify(m, &(struct invalidation){.nodeid = numbers[i], .pages = true});
    memory_free(numbers);
}

/*
 * Whether the tree has under this name what the kernel has. Invalidating it would detach what is
 * mounted beneath, and fail getcwd(2) there. A later change queues its own invalidation.
 */
static bool is_current_name(struct mount *m, const struct invalidation *item)
{
    struct notifier *n = &m->notifier;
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
    struct notifier *n = &m->notifier;
    bool everything = n->everything;
    uint32_t queued = n->count;
    if (everything && n->caches_names)
        kernel_cache_list(&n->cache, append_known, n);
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
    for (uint32_t i = queued; i < count && !n->closing; i++)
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
    struct notifier *n = &m->notifier;
    uint64_t nodeids[PRUNE_BATCH];
    if (!n->prunes || n->prune_due < PRUNE_BATCH || n->closing)
        return false;
    n->prune_due -= PRUNE_BATCH;
    for (int i = 0; i < PRUNE_BATCH; i++)
        nodeids[i] = epoch_kernel_id(m, kernel_cache_rotate(&n->cache));
    pthread_mutex_unlock(&n->lock);
    watchdog_notify_begin(&m->watchdog);
    int status = prune_send(fuse_session_fd(m->session), nodeids);
    watchdog_notify_end(&m->watchdog);
    pthread_mutex_lock(&n->lock);
    n->prunes = status != -EINVAL;
    return true;
}

static void *notifier_thread(void *arg)
{
    struct mount *m = arg;
    struct notifier *n = &m->notifier;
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

static void *range_thread(void *arg)
{
    struct mount *m = arg;
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    while (!list_is_empty(&n->ranges) || !(n->closing || n->suspended)) {
        struct notify_job *job = list_entry(list_pop_front(&n->ranges), struct notify_job, link);
        if (!job) {
            pthread_cond_wait(&n->range_added, &n->lock);
            continue;
        }
        pthread_mutex_unlock(&n->lock);
        (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, job->nodeid),
                                               job->offset, job->bytes);
        inbox_put(m->inbox, &job->item);
        pthread_mutex_lock(&n->lock);
    }
    pthread_mutex_unlock(&n->lock);
    return NULL;
}

/* ---- Beginning and end ---- */

void notify_init(struct mount *m, bool caches_names)
{
    struct notifier *n = &m->notifier;
    n->caches_names = caches_names;
    n->prunes = !caches_names;
    pthread_mutex_init(&n->lock, NULL);
    pthread_cond_init(&n->added, NULL);
    pthread_cond_init(&n->range_added, NULL);
    list_init(&n->ranges);
    list_init(&n->awaited);
    list_init(&n->dropped);
    kernel_cache_init(&n->cache);
}

void notify_start(struct mount *m)
{
    thread_start(&m->notifier.thread, "notifier", notifier_thread, m);
    thread_start(&m->notifier.range_thread, "ranges", range_thread, m);
    m->notifier.started = true;
}

/* Once `closing` or `suspended` is set. */
static void join_threads(struct notifier *n)
{
    pthread_cond_signal(&n->range_added);
    pthread_join(n->range_thread, NULL);
    pthread_join(n->thread, NULL);
}

void notify_stop(struct mount *m)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    n->closing = true;
    pthread_cond_signal(&n->added);
    pthread_mutex_unlock(&n->lock);
    if (n->started)
        join_threads(n);
}

void notify_free(struct mount *m)
{
    struct notifier *n = &m->notifier;
    kernel_cache_close(&n->cache);
    memory_free(n->queue);
    pthread_cond_destroy(&n->added);
    pthread_cond_destroy(&n->range_added);
    pthread_mutex_destroy(&n->lock);
}

/* ---- A restart in place ---- */

void notify_hold_back(struct mount *m, bool holds_back)
{
    struct notifier *n = &m->notifier;
    pthread_mutex_lock(&n->lock);
    if (n->holds_back && !holds_back)
        pthread_cond_signal(&n->added);
    n->holds_back = holds_back;
    pthread_mutex_unlock(&n->lock);
}

bool notify_suspend(struct mount *m)
{
    struct notifier *n = &m->notifier;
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
    struct notifier *n = &m->notifier;
    join_threads(n);
    for (uint32_t i = 0; i < n->count; i++)
        save_invalidation(n->queue[i].nodeid, n->queue[i].pages, n->queue[i].name, h);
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
        struct invalidation item = of_name(record.nodeid, cursor.data);
        item.pages = record.pages;
        append(&m->notifier, &item);
    }
    kernel_cache_restore(&m->notifier.cache, h);
    if (cached_names && !m->notifier.caches_names) /* no change would invalidate them */
        kernel_cache_list(&m->notifier.cache, append_known, &m->notifier);
    m->op_stats.kernel_inodes = m->notifier.cache.inodes.count;
}
