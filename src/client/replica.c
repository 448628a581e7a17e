/* SPDX-License-Identifier: MIT */
#include "client/replica.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/report.h"
#include "base/thread.h"
#include "client/cache_dir.h"
#include "disk/file.h"
#include "fuse/inotify/removals.h"
#include "fuse/mount.h"
#include "store/snapshot/install.h"
#include "store/sqlite/vfs.h"
#include "store/tables/volume_record.h"

enum {
    BATCH_JOBS = 256,
    BATCH_BYTES = 512 * 1024,     /* of growth, unless one record has more */
    KEPT_BYTES = 4 * 1024 * 1024, /* for a copy; a ballast can spare that and a batch */
    RECLAIM_RETRY_US = 1000 * 1000,
};

struct replica {
    struct replica_options options;
    char incoming[PATH_MAX];
    pthread_t thread;

    /* The loop's. */
    size_t pending_bytes;
    uint64_t jobs_added;
    uint64_t jobs_done;

    pthread_mutex_t lock;
    pthread_cond_t added;
    struct list jobs;
    atomic_bool failed;
    atomic_bool closing;
    pthread_mutex_t mounting;

    /* The thread's. */
    int incoming_fd;
    struct store_volume_state state; /* the loop's while no job is pending */
    uint64_t reclaim_us;             /* no garbage is freed before */
};

struct job *job_new(enum job_kind kind, uint64_t number, struct buf *data)
{
    struct job *job = memory_alloc(sizeof(*job));
    *job = (struct job){.kind = kind, .number = number, .data = data};
    if (kind == JOB_RECORD)
        job->growth_bytes = volume_record_growth(bytes_reader(data->data, data->bytes));
    return job;
}

static void job_free(struct job *job)
{
    store_free_events(job->result.events);
    buf_unref(job->data);
    memory_free(job);
}

static size_t job_bytes(const struct job *job)
{
    return sizeof(*job) + (job->data ? job->data->bytes : 0);
}

/* ---- The jobs ---- */

static void discard_incoming(struct replica *r)
{
    if (r->incoming_fd >= 0)
        close(r->incoming_fd);
    r->incoming_fd = -1;
    unlink(r->incoming);
}

/*
 * How much is missing for a copy of this size. The write-ahead log is truncated only if necessary,
 * since another program may take its space.
 */
static uint64_t missing_bytes(struct replica *r, uint64_t bytes)
{
    (void)store_sync(r->options.store); /* or the write-ahead log has space that is not free */
    if (cache_dir_missing_bytes(r->options.dir, bytes) == 0)
        return 0;
    store_truncate_wal(r->options.store);
    return cache_dir_missing_bytes(r->options.dir, bytes);
}

static int begin_copy(struct replica *r, struct job *job)
{
    discard_incoming(r);
    job->number = missing_bytes(r, job->number);
    if (job->number > 0)
        return -ENOSPC;
    r->incoming_fd = open(r->incoming, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return r->incoming_fd < 0 ? -errno : 0;
}

static int try_piece(struct replica *r, const struct job *job)
{
    assert(r->incoming_fd >= 0);
    ssize_t written = pwrite(r->incoming_fd, job->data->data, job->data->bytes, (off_t)job->number);
    return written < 0 ? -errno : (size_t)written < job->data->bytes ? -ENOSPC : 0;
}

static int write_piece(struct replica *r, const struct job *job)
{
    int status;
    do
        status = try_piece(r, job);
    while (status == -ENOSPC && store_spare_room(r->options.store));
    return status;
}

static void read_state(struct replica *r)
{
    if (store_replica_state(r->options.store, &r->state) < 0)
        r->state = (struct store_volume_state){0};
}

static int install_incoming(void *ctx)
{
    struct replica *r = ctx;
    uint64_t index, term;
    return store_install(r->options.store, r->incoming, &index, &term);
}

static int install_renumbered(struct replica *r)
{
    pthread_mutex_lock(&r->mounting);
    struct mount *mount = *r->options.mount;
    int status =
        mount ? mount_renumber(mount, &r->closing, install_incoming, r) : install_incoming(r);
    pthread_mutex_unlock(&r->mounting);
    return status;
}

/* The file is closed first, so that the store can free its space. */
static int install(struct replica *r, struct job *job)
{
    const struct store_volume_state before = r->state;
    close(r->incoming_fd);
    r->incoming_fd = -1;
    struct mount *mount = *r->options.mount;
    struct array names = mount ? removals_list_names(mount) : (struct array){0};
    int status = job->renumbers ? install_renumbered(r) : install_incoming(r);
    if (mount)
        removals_report(mount, &names);
    discard_incoming(r);
    read_state(r);
    job->installed =
        status == 0 || (r->state.changed && memcmp(&before, &r->state, sizeof(before)) != 0);
    return status;
}

/* The notes say how current the replica is, which must hold after a power loss too. */
static int save_notes(struct replica *r, const struct job *job)
{
    struct store *store = r->options.store;
    int status = store_durable_index(store) < store_applied_index(store) ? store_sync(store) : 0;
    return status < 0 && status != -EBUSY ? status : cache_dir_save(r->options.dir, job->data);
}

/* A record that the replica had already has changed nothing. */
static void note_redone(struct replica *r, const struct buf *data, uint64_t index_before)
{
    struct volume_record record;
    struct bytes_reader reader = bytes_reader(data->data, data->bytes);
    if (volume_record_get(&reader, &record) && record.volume.changed > index_before)
        r->state = (struct store_volume_state){record.volume.changed, (uint64_t)record.stamp};
}

/* A small replica reserves space only for a copy of its own size. */
static bool leaves_room(struct replica *r, struct job *const *jobs, uint32_t count)
{
    uint64_t stored_bytes = store_stored_bytes(r->options.store);
    uint64_t bytes = stored_bytes < KEPT_BYTES ? stored_bytes : KEPT_BYTES;
    for (uint32_t i = 0; i < count; i++)
        bytes += 2 * jobs[i]->growth_bytes; /* the log may grow, and the database */
    return store_free_bytes(r->options.store) >= (int64_t)bytes || missing_bytes(r, bytes) == 0;
}

static int redo(struct replica *r, struct job *const *jobs, uint32_t count)
{
    if (!leaves_room(r, jobs, count))
        return -ENOSPC;
    struct buf *records[BATCH_JOBS];
    struct store_result *results = memory_zalloc(count * sizeof(*results));
    for (uint32_t i = 0; i < count; i++)
        records[i] = jobs[i]->data;
    uint64_t index_before = store_applied_index(r->options.store);
    int status = store_redo(r->options.store, records, count, jobs[0]->number, results);
    for (uint32_t i = 0; i < count && status == 0; i++)
        jobs[i]->result = results[i];
    memory_free(results);
    if (status == 0)
        note_redone(r, records[count - 1], index_before);
    return status;
}

static int stage(struct replica *r, struct job *const *jobs, uint32_t count)
{
    struct buf *records[BATCH_JOBS];
    uint64_t marks = 0;
    for (uint32_t i = 0; i < count; i++)
        records[i] = jobs[i]->data;
    int status = store_redo_on_copy(r->incoming, records, count, jobs[0]->number, &marks);
    for (uint32_t i = 0; i < count; i++)
        jobs[i]->marks = marks;
    return status;
}

static int reveal(struct replica *r, struct job *job)
{
    struct store *store = r->options.store;
    return job->reveals && store_may_withhold(store)
               ? store_reveal(store, job->reveals, &job->result)
               : 0;
}

static int run_jobs(struct replica *r, struct job *const *jobs, uint32_t count)
{
    switch (jobs[0]->kind) {
    case JOB_BEGIN:
        return begin_copy(r, jobs[0]);
    case JOB_PIECE:
        return write_piece(r, jobs[0]);
    case JOB_STAGE:
        return stage(r, jobs, count);
    case JOB_INSTALL:
        return install(r, jobs[0]);
    case JOB_RECORD:
        return redo(r, jobs, count);
    case JOB_NOTES:
        return save_notes(r, jobs[0]);
    case JOB_MESSAGE:
        return reveal(r, jobs[0]);
    }
    return 0;
}

/* ---- The thread ---- */

static void on_done(struct inbox_item *item)
{
    struct job *job = map_entry(item, struct job, item);
    struct replica *r = job->replica;
    assert(r->pending_bytes >= job_bytes(job));
    r->pending_bytes -= job_bytes(job);
    r->jobs_done++;
    r->options.done(r->options.ctx, job);
    job_free(job);
}

static struct job *first_job(struct replica *r)
{
    return list_entry(list_first(&r->jobs), struct job, link);
}

static bool joins(const struct job *first, uint64_t growth_bytes, const struct job *next)
{
    return (first->kind == JOB_RECORD || first->kind == JOB_STAGE) && next &&
           next->kind == first->kind && next->number == first->number &&
           growth_bytes + next->growth_bytes <= BATCH_BYTES;
}

/* A transaction that was rolled back has left its frames in the write-ahead log. */
static void clean_up_after(struct replica *r, struct job *job, int status)
{
    discard_incoming(r);
    if (status != -ENOSPC || (job->kind != JOB_BEGIN && job->kind != JOB_RECORD))
        return;
    store_truncate_wal(r->options.store);
    job->room_bytes = cache_dir_room_bytes(r->options.dir);
}

/* Under the lock, which it gives up meanwhile. */
static void run_batch(struct replica *r)
{
    debug_assert_thread("apply");
    struct job *jobs[BATCH_JOBS];
    uint32_t count = 0;
    uint64_t growth_bytes = 0;
    do {
        jobs[count] = list_entry(list_pop_front(&r->jobs), struct job, link);
        growth_bytes += jobs[count++]->growth_bytes;
    } while (count < BATCH_JOBS && joins(jobs[0], growth_bytes, first_job(r)));
    pthread_mutex_unlock(&r->lock);
    int status = r->failed || r->closing ? -ECANCELED : run_jobs(r, jobs, count);
    if (status < 0 && !atomic_exchange(&r->failed, true))
        clean_up_after(r, jobs[0], status);
    status = vfs_take_write_error(status);
    for (uint32_t i = 0; i < count; i++) {
        jobs[i]->status = status;
        jobs[i]->item.deliver = on_done;
        inbox_put(r->options.inbox, &jobs[i]->item);
    }
    pthread_mutex_lock(&r->lock);
}

/* Likewise. A piece is followed by a rest that is as long. */
static void reclaim(struct replica *r)
{
    pthread_mutex_unlock(&r->lock);
    uint64_t since_us = clock_mono_us();
    int status = store_reclaim(r->options.store);
    uint64_t now_us = clock_mono_us();
    r->reclaim_us = now_us + (status < 0 ? RECLAIM_RETRY_US : now_us - since_us);
    pthread_mutex_lock(&r->lock);
}

static void *run(void *arg)
{
    struct replica *r = arg;
    vfs_count_reads();
    pthread_mutex_lock(&r->lock);
    while (first_job(r) || !r->closing) {
        bool garbage = !r->closing && store_has_garbage(r->options.store);
        if (garbage && clock_mono_us() >= r->reclaim_us)
            reclaim(r);
        else if (first_job(r))
            run_batch(r);
        else
            thread_wait_until(&r->added, &r->lock, garbage ? r->reclaim_us : UINT64_MAX);
    }
    pthread_mutex_unlock(&r->lock);
    return NULL;
}

/* ---- The main thread ---- */

void replica_begin_mounting(struct replica *r)
{
    debug_assert_thread("main");
    if (pthread_mutex_trylock(&r->mounting) == 0)
        return;
    report_info("mounts once the new copy is installed");
    pthread_mutex_lock(&r->mounting);
}

void replica_end_mounting(struct replica *r)
{
    pthread_mutex_unlock(&r->mounting);
}

/* ---- The loop ---- */

void replica_add(struct replica *r, struct job *job)
{
    debug_assert_thread("loop");
    job->replica = r;
    r->pending_bytes += job_bytes(job);
    r->jobs_added++;
    pthread_mutex_lock(&r->lock);
    list_push_back(&r->jobs, &job->link);
    pthread_mutex_unlock(&r->lock);
    pthread_cond_signal(&r->added);
}

size_t replica_pending_bytes(const struct replica *r)
{
    return r->pending_bytes;
}

uint64_t replica_jobs_added(const struct replica *r)
{
    return r->jobs_added;
}

uint64_t replica_jobs_done(const struct replica *r)
{
    return r->jobs_done;
}

void replica_resume(struct replica *r)
{
    debug_assert_thread("loop");
    assert(r->pending_bytes == 0);
    r->failed = false;
}

struct store_volume_state replica_state(const struct replica *r)
{
    assert(r->pending_bytes == 0);
    return r->state;
}

struct replica *replica_open(const struct replica_options *options)
{
    struct replica *r = memory_zalloc(sizeof(*r));
    r->options = *options;
    r->incoming_fd = -1;
    file_join(options->dir, "incoming.db", r->incoming);
    read_state(r);
    list_init(&r->jobs);
    pthread_mutex_init(&r->lock, NULL);
    pthread_mutex_init(&r->mounting, NULL);
    pthread_cond_init(&r->added, NULL);
    thread_start(&r->thread, "apply", run, r);
    return r;
}

void replica_close(struct replica *r)
{
    debug_assert_thread("loop");
    pthread_mutex_lock(&r->lock);
    r->closing = true;
    pthread_cond_signal(&r->added);
    pthread_mutex_unlock(&r->lock);
    pthread_join(r->thread, NULL);
    inbox_deliver(r->options.inbox);
    assert(list_is_empty(&r->jobs));
    discard_incoming(r);
    pthread_cond_destroy(&r->added);
    pthread_mutex_destroy(&r->mounting);
    pthread_mutex_destroy(&r->lock);
    memory_free(r);
}
