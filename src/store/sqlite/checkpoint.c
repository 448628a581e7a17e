/* SPDX-License-Identifier: MIT */
/*
 * The log can only start over at a moment when all of it has been copied and nobody reads it. Under
 * constant load that moment does not come by itself, and each try for it costs two syncs beside
 * those of the Raft log. So there are two rounds. The first copies what is there, in pieces and
 * waiting for nobody. The second copies the rest, which is little, while the apply thread waits;
 * and it waits for the readers there are, for new ones read the database alone.
 *
 * Under bulk writes the rest is not little. Then the first round is repeated until it is, and the
 * apply thread is throttled: it waits while more of the log is still to be moved than the log may
 * still grow (is_ahead()). That begins at half of checkpoint_max_pages(), and lets one page be
 * added for every two that are moved. So the rest has shrunk to nothing when the log reaches its
 * limit, and a batch waits for twice its own size, however slow the disk is.
 *
 * When a round has left nothing, the database file alone shows the newest state, and stays as it is
 * until the next one. That is the time to start shadows (shadow.h), and to give free pages back to
 * the disk (holes.h). The latter not before feature level 1: the node may be put back to release
 * 7478b5e, whose snapshots copy free pages, too, and which takes a hole for damage.
 *
 * During a restart in place the node is silent, so neither process moves a long log then. The one
 * that leaves abandons its round, as a crash would, and its successor *inherits* the log. That one
 * must move all of it again, though it may be at its limit already. So until then the log may grow
 * by a small part of what has been moved, and no change waits for the whole.
 */
#include "store/sqlite/checkpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/report.h"
#include "base/thread.h"
#include "disk/disk_watch.h"
#include "disk/file.h"
#include "disk/keep_free.h"
#include "disk/pace.h"
#include "disk/space.h"
#include "store/sqlite/ballast.h"
#include "store/sqlite/holes.h"
#include "store/sqlite/shadow.h"
#include "store/sqlite/sql.h"
#include "store/sqlite/vfs.h"
#include "store/sqlite/wal.h"
#include "store/types.h"

enum {
    ROOM_PAGES = CHECKPOINT_PAGES,       /* are made at a time */
    GENTLE_PAGES = CHECKPOINT_PAGES / 4, /* may come during a gentle first round */
    SECOND_PAGES = CHECKPOINT_PAGES,     /* the most that is left to a second round */
    PROGRESS_PAGES = 64,                 /* are moved before the apply thread is woken */
    PARTING_PAGES = 256,                 /* the most that is moved before a restart in place */
    INHERITED_GROWTH_DIVISOR = 8,
    SMALL_BYTES = 16 * SPACE_MIB, /* more than an empty log preallocates */
    SECOND_WAIT_MS = 10,
    WAIT_MS = 10, /* before SQLite is asked anew */
    FREED_RETRY_MS = 100,
    SHADOW_RETRY_MS = 20,
    SHADOW_TRIES = 50, /* first rounds that readers keep incomplete, before a second one is due */
    SHADOW_WAIT_MS = 1000, /* of that one, for readers */
};

/* A caller of checkpoint_open_shadow(). */
struct shadow_request {
    struct list_link link; /* in no list once it is answered */
    struct shadow *shadow;
    int status;
};

struct checkpoint {
    struct sql sql;
    char *path;
    int log_fd;  /* of SQLite's write-ahead log */
    int file_fd; /* of the database */
    int max_pages;
    const struct store_options *options;
    bool corrupt;           /* the WAL index; owned with the connection */
    bool write_back_failed; /* likewise. Only this process's next sync of the log would tell */
    struct ballast *ballast;
    const _Atomic(uint64_t) *saved_index;
    const _Atomic(uint32_t) *level; /* the feature level */
    _Atomic(uint64_t) durable;
    struct pace pace;           /* hurries while the apply thread waits */
    atomic_int pages;           /* the log's, as the apply thread knows */
    atomic_int moved_pages;     /* of them, into the database */
    atomic_int synced_pages;    /* of them, written back by first rounds */
    atomic_int moving_pages;    /* written to the database by the round in progress */
    atomic_int inherited_pages; /* 0 after the first round */
    atomic_bool is_leaving;
    _Atomic(uint64_t) blocked_count;
    struct shadows shadows;
    atomic_int shadow_tries;
    uint64_t reported_us; /* when it was last told that this fails */
    uint64_t entry_bytes; /* applied since a round was last due; under the store's writer_lock */
    int room_pages;       /* that its file has room for; under the store's writer_lock */

    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool due;
    int due_pages;     /* what the log had then */
    int from_pages;    /* none is due below */
    int covered_pages; /* by the last round; INT_MAX if it failed, and is not worth repeating */
    bool second;       /* the next round is that */
    bool started_over; /* the log, since the last round began */
    bool running;
    unsigned waiters;            /* threads in await_progress() */
    struct list shadow_requests; /* that wait for the next round */
    unsigned shadow_count;       /* requested or started */
    bool freed;                  /* pages were, which the disk has not got back yet */
    bool closing;
};

static void report_failure(struct checkpoint *c)
{
    if (report_is_due(&c->reported_us))
        report_error("store.db: cannot be checkpointed: %s; check this node's disk",
                     sqlite3_errmsg(c->sql.db));
}

/* The most that the database can grow by the next checkpoint. */
static int64_t waiting_bytes(const struct checkpoint *c)
{
    int pages = c->pages - c->moved_pages;
    return pages > 0 ? (int64_t)pages * VFS_PAGE_BYTES : 0;
}

static bool abandons(const struct checkpoint *c)
{
    return c->is_leaving && c->pages - c->moved_pages > PARTING_PAGES;
}

/*
 * Transactions have read outdated pages, and later checkpoints would skip frames. Every checksum is
 * right all the same, so the verdict is recorded for the next start.
 */
static int report_corruption(struct checkpoint *c, int pages, int copied)
{
    char path[4096];
    c->corrupt = true;
    snprintf(path, sizeof(path), "%s/" STORE_CORRUPT_MARKER, c->options->dir);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
    (void)file_sync_dir(c->options->dir);
    report_error("store.db: corrupt WAL index: %d of %d frames are marked as checkpointed", copied,
                 pages);
    if (c->options->on_wal_corruption)
        c->options->on_wal_corruption(c->options->ctx);
    return -EUCLEAN;
}

/*
 * Entries that were accepted just before another program filled the disk need more than the ballast
 * has for the database. No delete would free anything then, so a checkpoint that can complete with
 * the log's share takes that too, and the log reuses its own space afterwards. A client keeps the
 * share for a new copy: it applies until the disk is full, and would spend it every time.
 */
static bool may_take_all_ballast(const struct checkpoint *c)
{
    int64_t bytes = waiting_bytes(c);
    return !c->options->replica && bytes > 0 &&
           bytes <=
               (int64_t)disk_space_unreserved(c->log_fd).free_bytes + ballast_bytes(c->ballast);
}

/*
 * One checkpoint. 0 if all of the write-ahead log is in the database now, -EBUSY if somebody still
 * reads what stood there before, -ECANCELED if it is abandoned, or another negative errno,
 * reported.
 */
static int run(struct checkpoint *c, int mode)
{
    uint64_t saved_index = atomic_load(c->saved_index);
    int pages = 0;
    int copied = 0;
    if (c->corrupt)
        return -EUCLEAN;
    if (abandons(c) && !c->write_back_failed)
        return -ECANCELED;
    bool takes_all = may_take_all_ballast(c);
    int rc;
    do
        rc = sqlite3_wal_checkpoint_v2(c->sql.db, "main", mode, &pages, &copied);
    while (rc == SQLITE_FULL && takes_all && ballast_release(c->ballast));
    c->moving_pages = 0;
    if (rc == SQLITE_INTERRUPT)
        return -ECANCELED;
    if (rc != SQLITE_OK && (rc & 0xff) != SQLITE_BUSY) {
        report_failure(c);
        return sql_errno(rc);
    }
    if (copied > pages)
        return report_corruption(c, pages, copied);
    if (copied >= 0)
        c->moved_pages = copied;
    ballast_cover(c->ballast, waiting_bytes(c));
    /* Both are -1 for a connection that knows of no write-ahead log: then nothing was done. */
    if (pages < 0 || copied != pages) {
        c->blocked_count++;
        return -EBUSY;
    }
    atomic_store(&c->durable, saved_index);
    return 0;
}

/* The apply thread may be waiting for it. */
static void announce_progress(struct checkpoint *c)
{
    if (!c->pace.urgent)
        return;
    pthread_mutex_lock(&c->lock);
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

static void before_page_write(void *ctx, uint64_t number)
{
    struct checkpoint *c = ctx;
    shadows_save_page(&c->shadows, number);
    if (abandons(c))
        sqlite3_interrupt(c->sql.db);
    if (++c->moving_pages % PROGRESS_PAGES == 0)
        announce_progress(c);
}

/* Follows the log as it grows: SQLite then syncs all of it at once, which shows no progress. */
static void write_back(struct checkpoint *c)
{
    int64_t at = (int64_t)c->moved_pages * WAL_FRAME_BYTES / VFS_PAGE_BYTES * VFS_PAGE_BYTES;
    while (at / WAL_FRAME_BYTES < c->pages && !c->pace.hurry && !abandons(c)) {
        c->write_back_failed |= !pace_write_back_piece(c->log_fd, &at, &c->pace);
        c->synced_pages = (int)(at / WAL_FRAME_BYTES);
        announce_progress(c);
    }
}

/* It waits for neither the writer nor readers. As run(). */
static int first_round(struct checkpoint *c)
{
    write_back(c);
    vfs_set_pace(c->sql.db, &c->pace);
    int status = run(c, SQLITE_CHECKPOINT_PASSIVE);
    vfs_set_pace(c->sql.db, NULL);
    return status;
}

/*
 * One that waits for readers. SQLite waits until nobody has the place of an old state, and goes on
 * waiting when readers of the newest have moved in there, one after the other, for ever; asked
 * anew, it sees who they are.
 */
static int run_waiting(struct checkpoint *c, int mode, uint64_t most_ms)
{
    uint64_t until_us = clock_mono_us() + most_ms * 1000;
    int status;
    sqlite3_busy_timeout(c->sql.db, WAIT_MS);
    while ((status = run(c, mode)) == -EBUSY && clock_mono_us() < until_us)
        nanosleep(&(struct timespec){.tv_nsec = 1000 * 1000}, NULL);
    sqlite3_busy_timeout(c->sql.db, SQL_BUSY_MS);
    return status;
}

static bool shadows_are_starved(const struct checkpoint *c)
{
    return c->shadow_tries >= SHADOW_TRIES;
}

/* Not long for readers either, while the log may still grow. */
static int second_round(struct checkpoint *c, int pages)
{
    uint64_t wait_ms = shadows_are_starved(c) ? SHADOW_WAIT_MS : SECOND_WAIT_MS;
    c->shadow_tries = 0;
    return run_waiting(c, SQLITE_CHECKPOINT_RESTART,
                       pages < CHECKPOINT_MAX_PAGES ? wait_ms : SQL_BUSY_MS);
}

static bool wants_holes(const struct checkpoint *c)
{
    return atomic_load(c->level) >= 1 && holes_are_due(c->file_fd);
}

/* Under the lock: the connection is free again. */
static void end_running(struct checkpoint *c)
{
    c->running = false;
    c->pace.urgent = false;
    pthread_cond_broadcast(&c->changed);
}

/*
 * One round, which answers the requests for shadows that came before it. Under the lock, which it
 * gives up meanwhile. As run().
 */
static int run_round(struct checkpoint *c, bool second)
{
    struct list requests;
    int pages = c->due_pages;
    list_init(&requests);
    list_splice(&requests, &c->shadow_requests);
    c->running = true;
    pthread_mutex_unlock(&c->lock);
    int status = second ? second_round(c, pages) : first_round(c);
    pthread_mutex_lock(&c->lock);
    c->inherited_pages = 0;
    c->covered_pages = status == 0 || status == -EBUSY ? c->moved_pages : INT_MAX;
    if (status == -EBUSY)
        list_splice(&c->shadow_requests, &requests);
    else
        c->shadow_tries = 0;
    for (struct list_link *link; (link = list_pop_front(&requests));) {
        struct shadow_request *request = list_entry(link, struct shadow_request, link);
        request->status = status ? status : shadow_start(request->shadow);
    }
    if (status == -EIO)
        c->freed = true; /* give_back() goes on trying, so that `health:` can tell */
    end_running(c);
    return status;
}

/* Under the lock, which it gives up meanwhile. */
static void run_due(struct checkpoint *c)
{
    bool second = c->second;
    int pages = c->due_pages;
    c->due = false;
    c->started_over = false;
    int status = run_round(c, second);
    c->second = !second && !c->started_over;
    if (!second)
        return;
    if (status < 0)
        c->from_pages = pages + CHECKPOINT_PAGES; /* not at once again */
    if (pages < c->max_pages && c->from_pages > c->max_pages)
        c->from_pages = c->max_pages;
    if (status == 0 && wants_holes(c))
        c->freed = true;
}

/* Likewise. Readers of an older state are few and quick. */
static void run_for_shadows(struct checkpoint *c)
{
    c->pace.gentle = false;
    if (run_round(c, false) != -EBUSY)
        return;
    c->shadow_tries++;
    if (!c->due && !c->closing)
        thread_wait_until(&c->changed, &c->lock, clock_mono_us() + SHADOW_RETRY_MS * 1000);
}

/* Likewise. */
static void give_back(struct checkpoint *c)
{
    c->freed = false;
    c->running = true;
    c->pace.gentle = false;
    pthread_mutex_unlock(&c->lock);
    int status = first_round(c);
    if (status == 0 && wants_holes(c))
        status = holes_make(c->file_fd, &c->pace.urgent);
    ballast_cover(c->ballast, waiting_bytes(c));
    pthread_mutex_lock(&c->lock);
    end_running(c);
    if (status != -EBUSY && status != -EAGAIN && status != -EIO)
        return;
    c->freed = true;
    uint64_t pause_ms = status == -EIO ? DISK_RETRY_S * 1000 : FREED_RETRY_MS;
    if (!c->due && !c->closing && c->shadow_count == 0)
        thread_wait_until(&c->changed, &c->lock, clock_mono_us() + pause_ms * 1000);
}

/*
 * Rounds that are not due let waiting threads go first. A full disk asks for one at every tick, and
 * each may fail only after seconds: the thread would go from one to the next without a pause.
 */
static void *checkpoint_main(void *arg)
{
    struct checkpoint *c = arg;
    pthread_mutex_lock(&c->lock);
    while (!c->closing) {
        bool is_free = !c->running && c->waiters == 0; /* checkpoint_all() runs rounds too */
        if (c->due)
            run_due(c);
        else if (is_free && !list_is_empty(&c->shadow_requests))
            run_for_shadows(c);
        else if (is_free && c->freed && c->shadow_count == 0)
            give_back(c);
        else
            pthread_cond_wait(&c->changed, &c->lock);
    }
    pthread_mutex_unlock(&c->lock);
    return NULL;
}

/* Closing a file drops all locks of this process on it; by now shm.h alone keeps others out. */
static void close_connection(struct checkpoint *c)
{
    if (c->log_fd >= 0)
        close(c->log_fd);
    sql_close(&c->sql);
    if (c->file_fd >= 0)
        close(c->file_fd);
}

/* A connection learns of the write-ahead log by reading; before that it has none to checkpoint. */
static int open_connection(struct checkpoint *c, const char *path)
{
    char log_path[4096 + 8];
    int error = sql_open(&c->sql, path, SQLITE_OPEN_READWRITE);
    if (error)
        return error;
    error = sql_exec(&c->sql, "SELECT 1 FROM meta");
    snprintf(log_path, sizeof(log_path), "%s-wal", path);
    c->log_fd = open(log_path, O_RDWR | O_CLOEXEC);
    c->file_fd = open(path, O_RDWR | O_CLOEXEC);
    if (error == 0 && (c->log_fd < 0 || c->file_fd < 0))
        error = -errno;
    if (error == 0)
        error = file_sync_dir(c->options->dir); /* the log's name; SQLite ignores a failure */
    if (error)
        close_connection(c);
    return error;
}

int checkpoint_max_pages(const char *path)
{
    uint64_t pages = space_wal_share(disk_space(path)) / VFS_PAGE_BYTES;
    if (pages > CHECKPOINT_MAX_PAGES)
        return CHECKPOINT_MAX_PAGES;
    return pages < CHECKPOINT_PAGES ? CHECKPOINT_PAGES : (int)pages;
}

static void configure_connection(struct checkpoint *c)
{
    vfs_set_ballast(c->sql.db, c->ballast);
    if (holes_need_small_extents(c->file_fd))
        vfs_set_small_extents(c->sql.db, c->file_fd);
}

int checkpoint_open(struct checkpoint **out, const char *path, const struct store_options *options,
                    struct ballast *ballast, const _Atomic(uint64_t) *saved_index,
                    const _Atomic(uint32_t) *level)
{
    struct checkpoint *c = memory_zalloc(sizeof(*c));
    c->options = options;
    int error = open_connection(c, path);
    if (error) {
        memory_free(c);
        return error;
    }
    c->max_pages = checkpoint_max_pages(path);
    c->ballast = ballast;
    configure_connection(c);
    c->saved_index = saved_index;
    c->level = level;
    c->from_pages = CHECKPOINT_PAGES;
    /* What recovery found may be in the page cache only: it is not durable before a checkpoint. */
    c->pages = vfs_wal_pages(c->sql.db);
    if (options->handover && c->pages > PARTING_PAGES) {
        c->inherited_pages = c->due_pages = c->pages;
        c->due = true;
    } else {
        run(c, SQLITE_CHECKPOINT_PASSIVE);
    }
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->changed, NULL);
    c->path = memory_strdup(path);
    list_init(&c->shadow_requests);
    shadows_init(&c->shadows, c->file_fd);
    vfs_set_write_hook(c->sql.db, before_page_write, c);
    thread_start(&c->thread, "checkpoint", checkpoint_main, c);
    *out = c;
    return 0;
}

static void preallocate(struct checkpoint *c, int pages)
{
    if (pages <= c->room_pages)
        return;
    int more = pages + ROOM_PAGES;
    off_t bytes = (off_t)more * WAL_FRAME_BYTES;
    if (!space_allows_wal(disk_space_unreserved(c->log_fd), (uint64_t)bytes))
        return; /* what is left is the Raft log's */
    if (fallocate(c->log_fd, FALLOC_FL_KEEP_SIZE, 0, bytes) == 0 || errno == EOPNOTSUPP)
        c->room_pages = more;
}

void checkpoint_make_room(struct checkpoint *c, int pages, int least, int wanted)
{
    int most = c->max_pages - ROOM_PAGES - pages;
    if (wanted > least && most > least)
        preallocate(c, pages + (wanted < most ? wanted : most));
    preallocate(c, pages + least);
}

bool checkpoint_has_room(const struct checkpoint *c, int pages, int more)
{
    return more <= c->max_pages / 2 && pages + more <= c->room_pages;
}

/* The arguments of space_headroom(). */
struct disk_room {
    struct disk_space disk;
    int64_t available_bytes;
    int64_t unused_bytes;
    bool has_reserves;
};

/* False: it is unknown. */
static bool measure_room(const struct checkpoint *c, struct disk_room *r)
{
    struct stat log;
    r->disk = disk_space_unreserved(c->log_fd);
    if (r->disk.total_bytes == 0 || fstat(c->log_fd, &log) != 0)
        return false;
    if (!c->options->replica) /* a client never truncates it for that */
        keep_free_set_spare(KEEP_FREE_WAL, excess_of((uint64_t)log.st_blocks * 512, SMALL_BYTES));
    r->has_reserves = c->options->replica || space_allows_reserves(r->disk);
    /* The next change starts a moved log over. The smallest disks would refuse that change. */
    int used_pages = r->has_reserves || waiting_bytes(c) > 0 ? c->pages : 0;
    r->unused_bytes = (int64_t)log.st_blocks * 512 - (int64_t)used_pages * WAL_FRAME_BYTES;
    r->available_bytes = (int64_t)r->disk.free_bytes + ballast_bytes(c->ballast) - waiting_bytes(c);
    return true;
}

int64_t checkpoint_room_bytes(struct checkpoint *c)
{
    struct disk_room r;
    bool is_low;
    if (!measure_room(c, &r))
        return INT64_MAX;
    int64_t headroom = space_headroom(r.available_bytes, r.unused_bytes, r.has_reserves, &is_low);
    if (is_low || ballast_is_due(c->ballast, r.disk) || keep_free_is_low(0))
        checkpoint_freed(c);
    return headroom;
}

int64_t checkpoint_snapshot_room_bytes(const struct checkpoint *c)
{
    struct disk_room r;
    if (!measure_room(c, &r))
        return INT64_MAX / 2;
    int64_t bytes = space_for_snapshot(r.available_bytes, r.unused_bytes, r.has_reserves);
    int64_t without_ballast = (int64_t)r.disk.free_bytes - waiting_bytes(c);
    return bytes < without_ballast ? bytes : without_ballast;
}

/* Under the lock: the log has started over. */
static void start_over(struct checkpoint *c)
{
    c->from_pages = CHECKPOINT_PAGES;
    c->second = false;
    c->started_over = true;
}

/* Under the lock. */
static void make_due(struct checkpoint *c, int pages)
{
    if (!c->due)
        c->pace.gentle = list_is_empty(&c->shadow_requests);
    if (shadows_are_starved(c))
        c->second = true;
    if (pages - c->covered_pages > SECOND_PAGES && pages < c->max_pages)
        c->second = false;
    c->entry_bytes = 0;
    c->due = true;
    c->due_pages = pages;
    pthread_cond_broadcast(&c->changed);
}

/* Whether more is to be moved than the log may still grow. Half of a move is the write-back. */
static bool is_ahead(const struct checkpoint *c, int pages)
{
    int moved = c->moved_pages, synced = c->synced_pages;
    int done = ((synced > moved ? synced : moved) + moved + c->moving_pages) / 2;
    int inherited = c->inherited_pages;
    if (inherited && pages - inherited <= done / INHERITED_GROWTH_DIVISOR)
        return false;
    return pages - done > c->max_pages - pages;
}

/* Until a round has advanced or ended. Under the lock, which it gives up meanwhile. */
static void await_progress(struct checkpoint *c)
{
    c->pace.urgent = true;
    c->waiters++;
    pthread_cond_wait(&c->changed, &c->lock);
    c->waiters--;
    if (!c->due && !c->running)
        pthread_cond_broadcast(&c->changed); /* the thread may have stood back */
}

/* Under the lock, which it gives up meanwhile. */
static void throttle(struct checkpoint *c, int pages)
{
    bool to_the_end = !c->inherited_pages && (pages >= c->max_pages || (c->due && c->second));
    c->pace.hurry = to_the_end;
    while ((c->due || c->running) && !c->is_leaving && (to_the_end || is_ahead(c, pages)))
        await_progress(c);
    c->pace.hurry = false;
}

void checkpoint_count_entry(struct checkpoint *c, uint32_t bytes)
{
    c->entry_bytes += bytes;
}

void checkpoint_grown(struct checkpoint *c, int pages)
{
    bool is_wanted = c->entry_bytes >= CHECKPOINT_ENTRY_BYTES || shadows_are_starved(c);
    bool started_over = pages < c->pages;
    if (pages > c->pages && c->moved_pages == c->pages)
        c->moved_pages = c->synced_pages = 0; /* it may have started over with a larger batch */
    c->pages = pages;
    if (started_over) {
        c->moved_pages = c->synced_pages = 0;
        c->room_pages = 0; /* its file may have been cut */
    }
    if (pages < CHECKPOINT_PAGES && !started_over && !is_wanted)
        return;
    ballast_cover(c->ballast, waiting_bytes(c));
    pthread_mutex_lock(&c->lock);
    if (started_over)
        start_over(c);
    /* A running round may have begun before this batch, and then the log cannot start over. */
    if ((pages >= c->from_pages || is_wanted) && (!c->running || pages >= c->max_pages))
        make_due(c, pages);
    if (pages >= CHECKPOINT_PAGES + GENTLE_PAGES)
        c->pace.gentle = false;
    throttle(c, pages);
    pthread_mutex_unlock(&c->lock);
}

int checkpoint_open_shadow(struct checkpoint *c, const atomic_bool *cancel, struct shadow **out)
{
    struct shadow_request request = {.status = -ECANCELED};
    int error = shadow_open(&request.shadow, &c->shadows, c->path);
    if (error)
        return error;
    pthread_mutex_lock(&c->lock);
    c->shadow_count++;
    c->pace.gentle = false;
    list_push_back(&c->shadow_requests, &request.link);
    pthread_cond_broadcast(&c->changed);
    while (list_is_linked(&request.link) && !*cancel)
        thread_wait_until(&c->changed, &c->lock, clock_mono_us() + SHADOW_RETRY_MS * 1000);
    list_unlink(&request.link);
    pthread_mutex_unlock(&c->lock);
    if (request.status < 0)
        return checkpoint_close_shadow(c, request.shadow, request.status);
    *out = request.shadow;
    return 0;
}

int checkpoint_close_shadow(struct checkpoint *c, struct shadow *shadow, int status)
{
    if (status == -EIO && shadow_error(shadow))
        status = shadow_error(shadow);
    shadow_close(shadow);
    pthread_mutex_lock(&c->lock);
    c->shadow_count--;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
    return status;
}

void checkpoint_freed(struct checkpoint *c)
{
    pthread_mutex_lock(&c->lock);
    c->freed = true;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

static void take_connection(struct checkpoint *c)
{
    pthread_mutex_lock(&c->lock);
    c->pace.gentle = false;
    c->pace.hurry = true;
    while (c->due || c->running)
        await_progress(c);
    c->pace.hurry = false;
    c->running = true;
    pthread_mutex_unlock(&c->lock);
}

static void give_connection(struct checkpoint *c)
{
    pthread_mutex_lock(&c->lock);
    end_running(c);
    pthread_mutex_unlock(&c->lock);
}

static int run_now(struct checkpoint *c, int mode)
{
    take_connection(c);
    vfs_set_pace(c->sql.db, &pace_steady);
    int status = run_waiting(c, mode, SQL_BUSY_MS);
    vfs_set_pace(c->sql.db, NULL);
    give_connection(c);
    return status;
}

int checkpoint_all(struct checkpoint *c)
{
    return run_now(c, SQLITE_CHECKPOINT_FULL);
}

int checkpoint_truncate(struct checkpoint *c)
{
    int status = run_now(c, SQLITE_CHECKPOINT_TRUNCATE);
    c->room_pages = 0;
    if (status == 0)
        checkpoint_grown(c, 0);
    return status;
}

/* Other threads use log_fd at any time, so that stays. */
void checkpoint_disconnect(struct checkpoint *c)
{
    take_connection(c);
    file_sync(c->log_fd, c->path);
    sql_close(&c->sql);
    close(c->file_fd);
    c->file_fd = -1;
}

int checkpoint_reconnect(struct checkpoint *c)
{
    if (c->file_fd >= 0)
        return 0;
    int error = c->sql.db ? 0 : sql_open(&c->sql, c->path, SQLITE_OPEN_READWRITE);
    if (error == 0)
        error = sql_exec(&c->sql, "SELECT 1 FROM meta");
    if (error == 0)
        error = file_sync_dir(c->options->dir);
    if (error == 0 && (c->file_fd = open(c->path, O_RDWR | O_CLOEXEC)) < 0)
        error = -errno;
    if (error)
        return error;
    c->shadows.database_fd = c->file_fd;
    configure_connection(c);
    vfs_set_write_hook(c->sql.db, before_page_write, c);
    give_connection(c);
    return 0;
}

uint64_t checkpoint_durable_index(const struct checkpoint *c)
{
    return atomic_load(&c->durable);
}

uint64_t checkpoint_blocked_count(const struct checkpoint *c)
{
    return atomic_load(&c->blocked_count);
}

void checkpoint_prefetch(struct checkpoint *c)
{
    enum { PIECE_BYTES = 64 * 1024 };
    char piece[PIECE_BYTES];
    for (off_t at = 0; at < (off_t)c->pages * WAL_FRAME_BYTES; at += PIECE_BYTES)
        if (pread(c->log_fd, piece, PIECE_BYTES, at) <= 0)
            return; /* the successor finds out what that means */
}

void checkpoint_leave(struct checkpoint *c)
{
    pthread_mutex_lock(&c->lock);
    c->is_leaving = true;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

bool checkpoint_has_inherited(const struct checkpoint *c)
{
    return c->inherited_pages != 0;
}

bool checkpoint_close(struct checkpoint *c)
{
    if (!c)
        return true;
    pthread_mutex_lock(&c->lock);
    c->closing = true;
    c->pace.gentle = false;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
    pthread_join(c->thread, NULL);
    bool has_run = run(c, SQLITE_CHECKPOINT_TRUNCATE) != -ECANCELED;
    close_connection(c);
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->lock);
    shadows_destroy(&c->shadows);
    memory_free(c->path);
    memory_free(c);
    return has_run;
}
