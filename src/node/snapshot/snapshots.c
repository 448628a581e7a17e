/* SPDX-License-Identifier: MIT */
#include "node/snapshot/snapshots.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/report.h"
#include "base/shrink.h"
#include "base/thread.h"
#include "disk/disk_error.h"
#include "disk/file.h"
#include "disk/keep_free.h"
#include "disk/space.h"
#include "formats/deadlines.h"
#include "node/admin/admin_queue.h"
#include "raft/log/log.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/volumes.h"

enum {
    WATCH_S = 1,  /* how often clock and disk are looked at, while they matter */
    FRESH_S = 10, /* in which its requester opens it */
    GRACE_S = 2,  /* the same, while another request waits for its space */
    FULL_S = 2,   /* in which a full node frees all else, and retries its log's next segment */
};

struct snapshots {
    struct snapshots_options options;
    char *dir;
    struct browser *browser;
    pthread_t thread;
    atomic_bool closing;
    atomic_bool is_taking;
    atomic_bool is_sound;
    _Atomic uint64_t bytes;
    _Atomic uint64_t restore_bytes; /* of those, the one for a restore */
    _Atomic uint64_t dry_run_bytes; /* besides them */

    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct snapshot newest; /* index 0: none */
    uint64_t newest_us;     /* when it was taken, received or found */
    uint64_t applied_index;
    uint64_t log_bytes;    /* since the newest was begun */
    uint64_t taking_index; /* the one that is being taken holds at least this; 0: none is */
    uint64_t wanted_index; /* another node needs one at or above it */
    bool damaged;          /* the newest */
    bool failed;
    struct snapshot_fault fault; /* at the last look; there is another every SNAPSHOT_RETRY_S */
    bool arrived;                /* one was received: those that need not stay are to go */
    int count;                   /* how many ordinary ones there are */
    unsigned displaced;          /* browser.h; only for the snapshot thread */
    int64_t period;              /* the last one that was looked at (retention_period()) */
    bool begins;                 /* a period, and the one before has changed something */
    bool told;                   /* that it failed, and none was taken since */
    uint64_t full_us;            /* since when the disk is full; 0: it is not */
    bool is_tight;               /* none is taken unasked until one fits_amply() */
    struct list asked;           /* for the next one */
    struct list restores;        /* for one of their own each */
    struct list taking;          /* for the one that is being taken */
    struct list ended;           /* to be answered */
};

/* -o keep_free leaves no room for another, and for as many bytes of changes meanwhile. */
static bool is_crowded_with(const struct snapshots *s, uint64_t freed_bytes)
{
    return keep_free_room(KEEP_FREE_SNAPSHOTS) <
           2 * (int64_t)store_stored_bytes(s->options.store) - (int64_t)freed_bytes;
}

static bool is_crowded(const struct snapshots *s)
{
    return is_crowded_with(s, s->restore_bytes + s->dry_run_bytes);
}

static bool fits_amply(const struct snapshots *s)
{
    return space_surplus_is_ample(snapshot_surplus(s->options.store),
                                  store_stored_bytes(s->options.store));
}

static bool is_wanted(const struct snapshots *s)
{
    return s->wanted_index > s->newest.index && s->wanted_index <= s->applied_index;
}

static bool is_due(const struct snapshots *s)
{
    if (s->failed)
        return false;
    if (s->damaged || (s->begins && !s->is_tight && !is_crowded(s)))
        return true;
    if (s->applied_index <= s->newest.index)
        return false;
    if (is_wanted(s))
        return true;
    uint64_t entries = s->options.entries;
    return entries > 0 && s->applied_index >= s->newest.index + entries &&
           s->log_bytes >= s->newest.bytes && !s->is_tight && !is_crowded(s);
}

/* Under the lock. */
static void end(struct snapshots *s, struct list *queue, int status)
{
    struct list_link *link;
    while ((link = list_pop_front(queue))) {
        order_of(link)->status = status;
        list_push_back(&s->ended, link);
    }
    s->options.on_taken(s->options.ctx);
}

void snapshots_answer(struct snapshots *s)
{
    debug_assert_thread("loop");
    struct list ended;
    struct list_link *link;
    list_init(&ended);
    pthread_mutex_lock(&s->lock);
    list_splice(&ended, &s->ended);
    pthread_mutex_unlock(&s->lock);
    while ((link = list_pop_front(&ended)))
        order_of(link)->done(order_of(link), order_of(link)->status);
}

/* ---- Which ones stay ---- */

static void note_bytes(struct snapshots *s, const struct snapshot *all, int count)
{
    uint64_t bytes = 0;
    for (int i = 0; i < count; i++)
        bytes += all[i].bytes;
    s->bytes = bytes;
    s->restore_bytes = retention_count_ordinary(all, count) < count ? all[count - 1].bytes : 0;
}

/* Once the browser has closed those that are gone: until then they keep their space. */
static void report_spare(const struct snapshots *s)
{
    keep_free_settle_spare(KEEP_FREE_SNAPSHOTS, s->bytes);
    keep_free_settle_spare(KEEP_FREE_NEW_SNAPSHOT, 0);
}

static bool is_short_with(const struct snapshots *s, uint64_t freed_bytes)
{
    struct disk_space disk = store_disk_space(s->options.store, s->dir);
    disk.free_bytes += freed_bytes;
    return !space_allows_history(disk, store_tree_bytes(s->options.store), s->newest.bytes);
}

static bool is_short_of_space(const struct snapshots *s)
{
    return is_short_with(s, s->restore_bytes + s->dry_run_bytes);
}

static void remove_oldest(const struct snapshots *s, const struct snapshot *oldest)
{
    char path[SNAPSHOT_PATH_BYTES], time[SNAPSHOT_TIME_BYTES];
    snapshot_time(oldest, time);
    snapshot_path(path, s->dir, oldest->name);
    unlink(path);
    report_info("deleted the snapshot of %s early because the disk of %s is nearly full: free up "
                "space, or keep fewer (-o keep)",
                time, s->dir);
}

/*
 * Without the lock. Lets go of displaced snapshots (store/snapshot/browser.h), and tells the mount
 * of all that are gone. The displaced ones give way before any that is retained.
 */
static void trim_browser(struct snapshots *s, bool is_low)
{
    char name[SNAPSHOT_TIME_BYTES];
    if (s->displaced) {
        pthread_mutex_lock(&s->lock);
        is_low = is_low || is_short_of_space(s) || is_crowded(s);
        pthread_mutex_unlock(&s->lock);
        s->displaced = browser_trim(s->browser, is_low);
    }
    while (browser_next_removed(s->browser, name))
        s->options.on_removed(s->options.ctx, name);
}

/* Without the lock. Returns how many ordinary ones there are. */
static int look_over(struct snapshots *s, bool again, bool short_of_space)
{
    struct snapshot_fault fault;
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    int count = snapshot_list(s->dir, all, &fault);
    if (count < 0)
        return 0; /* next time */
    pthread_mutex_lock(&s->lock);
    s->fault = fault;
    pthread_mutex_unlock(&s->lock);
    count = retention_prune(&s->options.retention, s->dir, all, count, again);
    int ordinary = retention_count_ordinary(all, count);
    note_bytes(s, all, count);
    s->displaced = browser_set(s->browser, all, count);
    trim_browser(s, false);
    bool crowds_out_log = ordinary == 2 && !space_allows_two_snapshots(disk_space(s->dir),
                                                                       all[0].bytes + all[1].bytes);
    if ((short_of_space && ordinary > SNAPSHOT_KEPT) || crowds_out_log ||
        (ordinary > 1 && is_crowded(s))) {
        remove_oldest(s, &all[--ordinary]);
        all[ordinary] = all[--count];
        s->displaced = browser_set(s->browser, all, count);
        trim_browser(s, true);
    }
    note_bytes(s, all, count);
    report_spare(s);
    return ordinary;
}

/* Under the lock, which it gives up meanwhile. */
static void tidy(struct snapshots *s, bool short_of_space)
{
    s->arrived = false;
    pthread_mutex_unlock(&s->lock);
    int count = look_over(s, false, short_of_space);
    pthread_mutex_lock(&s->lock);
    s->count = count;
}

/* With -o keep, every WATCH_S. Under the lock, which it may give up meanwhile. */
static void watch(struct snapshots *s)
{
    int64_t period = retention_period(&s->options.retention, (int64_t)clock_real_ns());
    if (period != s->period)
        s->begins = s->applied_index > s->newest.index;
    s->period = period;
    if (s->count > SNAPSHOT_KEPT && is_short_of_space(s))
        tidy(s, true);
}

/* Under the lock. A request that it has met must not have it taken again, to be deleted again. */
static void forget_newest(struct snapshots *s)
{
    if (s->wanted_index <= s->newest.index)
        s->wanted_index = 0;
    s->newest = (struct snapshot){0};
    s->damaged = false;
}

/*
 * Deletes the oldest that can be spared; false: none can. One with an open file would keep its
 * space, and the program that reads it would lose the rest. Without the lock.
 */
static bool give_up_one(struct snapshots *s, const char *purpose)
{
    char time[SNAPSHOT_TIME_BYTES];
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    int i = s->is_sound ? snapshot_list(s->dir, all, NULL) : 0;
    while (--i >= 0 && (all[i].index > store_applied_index(s->options.store) ||
                        browser_held_bytes(s->browser, all[i].name) ||
                        !snapshot_remove_unused(s->dir, all[i].name)))
        continue;
    if (i < 0)
        return false;
    snapshot_time(&all[i], time);
    report_info("deleted the snapshot of %s to free space for %s", time, purpose);
    pthread_mutex_lock(&s->lock);
    if (strcmp(s->newest.name, all[i].name) == 0)
        forget_newest(s);
    tidy(s, false);
    pthread_mutex_unlock(&s->lock);
    return true;
}

/*
 * With -o keep_free, every WATCH_S. Under the lock, which it may give up meanwhile. SQLite's WAL is
 * truncated here too, since this thread may wait for that.
 */
static void make_room(struct snapshots *s)
{
    if (!keep_free_is_on())
        return;
    if (s->count > 1 && is_crowded(s))
        tidy(s, true);
    bool is_fresh = clock_mono_us() < s->newest_us + FRESH_S * 1000000u;
    pthread_mutex_unlock(&s->lock);
    if (keep_free_wants(KEEP_FREE_WAL)) {
        store_truncate_wal(s->options.store);
        disk_update_space(s->dir);
    }
    if (!is_fresh && keep_free_wants(KEEP_FREE_SNAPSHOTS))
        give_up_one(s, "-o keep_free");
    pthread_mutex_lock(&s->lock);
}

static bool could_follow(const struct snapshots *s, uint64_t freed_bytes)
{
    return space_allows_following(disk_space(s->dir), store_free_bytes(s->options.store),
                                  shrunk(RAFT_LOG_SEGMENT_BYTES), freed_bytes);
}

/* On a full disk, every WATCH_S. Under the lock, which it may give up meanwhile. */
static void yield_to_log(struct snapshots *s)
{
    uint64_t due_us = max_of(s->full_us + FULL_S * 1000000u, s->newest_us + GRACE_S * 1000000u);
    if (!s->full_us || clock_mono_us() < due_us)
        return;
    pthread_mutex_unlock(&s->lock);
    uint64_t spare_bytes = excess_of(s->bytes, browser_held_bytes(s->browser, NULL));
    bool has_yielded = !could_follow(s, 0) && could_follow(s, spare_bytes) &&
                       give_up_one(s, "changes, since the disk is full");
    if (has_yielded)
        disk_update_space(s->dir);
    pthread_mutex_lock(&s->lock);
    s->is_tight = s->is_tight || has_yielded;
    if (has_yielded && s->full_us)
        s->full_us = clock_mono_us();
}

/* ---- Taking one ---- */

/* Two backups at once would delete each other's snapshot before it is locked. Without the lock. */
static void wait_for_grace(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t until_us = s->newest_us + GRACE_S * 1000000u;
    while (!s->closing && clock_mono_us() < until_us)
        thread_wait_until(&s->changed, &s->lock, until_us);
    pthread_mutex_unlock(&s->lock);
}

/* Without the lock. */
static void make_way(struct snapshots *s)
{
    struct store *store = s->options.store;
    if (s->bytes)
        disk_update_space(s->dir);
    if (s->bytes && snapshot_surplus(store) < 0)
        wait_for_grace(s);
    while (snapshot_surplus(store) < 0 && snapshot_may_fit(store, s->bytes) &&
           give_up_one(s, "a new one")) {
        int64_t surplus = snapshot_surplus(store);
        if (surplus < 0)
            disk_await_freed(s->dir, (uint64_t)-surplus);
    }
}

/* Without the lock. With -o keep, a state of which there is one keeps the time of that. */
static int take_one(struct snapshots *s, const struct snapshot *newest, bool damaged,
                    bool is_asked_for, struct snapshot *taken)
{
    bool same = newest->index > 0 && newest->index == store_applied_index(s->options.store);
    *taken = *newest;
    if (same && !damaged && retention_any(&s->options.retention))
        return 0;
    (void)mkdir(s->dir, 0700); /* in case it was deleted */
    if (is_asked_for)
        make_way(s);
    return snapshot_take(s->options.store, s->dir, &s->closing, taken);
}

/* Under the lock, which it gives up meanwhile. */
static void take(struct snapshots *s)
{
    struct snapshot taken, newest = s->newest;
    uint64_t log_bytes = s->log_bytes;
    bool damaged = s->damaged;
    bool is_asked_for = damaged || is_wanted(s) || !list_is_empty(&s->asked);
    list_splice(&s->taking, &s->asked);
    s->taking_index = s->applied_index;
    pthread_mutex_unlock(&s->lock);
    s->is_taking = true;
    int status = take_one(s, &newest, damaged, is_asked_for, &taken);
    int count = status == 0 ? look_over(s, taken.index == newest.index, false) : 0;
    keep_free_settle_spare(KEEP_FREE_NEW_SNAPSHOT, 0);
    s->is_taking = false;
    pthread_mutex_lock(&s->lock);
    s->taking_index = 0;
    s->count = status == 0 ? count : s->count;
    s->begins = s->begins && status < 0;
    s->failed = status < 0;
    if (status == -EUCLEAN)
        s->wanted_index = 0; /* a retry would meet the same page */
    if (s->failed && !s->told && status != -ECANCELED)
        report_error("a snapshot cannot be taken in %s: %s; %s. This node continues without it",
                     s->dir, strerror(-status), disk_error_remedy(status));
    s->told = s->failed;
    if (status == 0 && taken.index >= s->newest.index) { /* else one was received meanwhile */
        s->newest = taken;
        s->newest_us = clock_mono_us();
        s->damaged = false;
        s->log_bytes -= log_bytes < s->log_bytes ? log_bytes : s->log_bytes;
    }
    end(s, &s->taking, status == -ECANCELED ? -EINTR : status);
}

/* ---- Those for restores ---- */

/* Without the lock. */
static int take_for(struct snapshots *s, enum snapshot_purpose purpose, struct snapshot *taken)
{
    struct store *store = s->options.store;
    (void)mkdir(s->dir, 0700);
    s->dry_run_bytes = snapshot_sweep_dry_runs(s->dir, false);
    if (purpose == SNAPSHOT_FOR_RESTORE)
        make_way(s);
    else if (snapshot_surplus(store) < 0 || is_crowded_with(s, 0))
        return -ENOSPC;
    int status = snapshot_take_for(purpose, store, s->dir, &s->closing, taken);
    if (status < 0 || purpose != SNAPSHOT_FOR_RESTORE) /* else it is spare until tidy() counts it */
        keep_free_settle_spare(KEEP_FREE_NEW_SNAPSHOT, 0);
    s->dry_run_bytes = snapshot_sweep_dry_runs(s->dir, false);
    return status;
}

static size_t describe(const struct snapshots *s, const struct snapshot *one, char *out,
                       size_t out_bytes)
{
    char time[SNAPSHOT_TIME_BYTES];
    snapshot_time(one, time);
    int n = snprintf(out, out_bytes,
                     "index: %" PRIu64 "\nterm: %" PRIu64 "\nbytes: %" PRIu64
                     "\nfile: %s/%s\ntime: %s\n",
                     one->index, one->term, one->bytes, s->dir, one->name, time);
    return n < 0 || (size_t)n >= out_bytes ? 0 : (size_t)n;
}

/* Under the lock, which it gives up meanwhile. The order may be cancelled meanwhile. */
static void take_for_restore(struct snapshots *s)
{
    struct snapshot taken;
    char text[2 * SNAPSHOT_PATH_BYTES];
    struct list_link *link = list_pop_front(&s->restores);
    const enum snapshot_purpose purpose = order_of(link)->purpose;
    list_push_back(&s->taking, link);
    s->is_taking = true;
    pthread_mutex_unlock(&s->lock);
    int status = take_for(s, purpose, &taken);
    pthread_mutex_lock(&s->lock);
    if (status == 0 && purpose == SNAPSHOT_FOR_RESTORE)
        tidy(s, false);
    s->is_taking = false;
    if (status == 0)
        s->newest_us = clock_mono_us();
    if (status == 0 && !list_is_empty(&s->taking))
        array_append(order_of(link)->answer, text, describe(s, &taken, text, sizeof(text)));
    end(s, &s->taking, status == -ECANCELED ? -EINTR : status);
}

/* Without the lock. */
static bool remove_restores_one(const struct snapshots *s)
{
    char time[SNAPSHOT_TIME_BYTES];
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    int count = snapshot_list(s->dir, all, NULL);
    if (count <= 0 || all[count - 1].purpose != SNAPSHOT_FOR_RESTORE)
        return true; /* it is gone already */
    if (browser_held_bytes(s->browser, all[count - 1].name) ||
        !snapshot_remove_unused(s->dir, all[count - 1].name))
        return false;
    snapshot_time(&all[count - 1], time);
    report_info("deleted the snapshot of %s, which a restore took, because the disk is low", time);
    return true;
}

/* While there are any, every WATCH_S. Under the lock, which it may give up meanwhile. */
static void watch_restores(struct snapshots *s)
{
    if (!s->restore_bytes && !s->dry_run_bytes)
        return;
    bool is_fresh = clock_mono_us() < s->newest_us + FRESH_S * 1000000u;
    bool must_go = s->restore_bytes && !is_fresh && s->is_sound &&
                   (is_short_with(s, s->dry_run_bytes) || is_crowded_with(s, s->dry_run_bytes));
    pthread_mutex_unlock(&s->lock);
    if (s->dry_run_bytes)
        s->dry_run_bytes = snapshot_sweep_dry_runs(s->dir, !is_fresh);
    bool is_gone = must_go && remove_restores_one(s);
    pthread_mutex_lock(&s->lock);
    if (is_gone)
        tidy(s, false);
}

/* ---- The thread ---- */

/* Waits for something to do; after a failure, or to watch, not for ever. */
static void wait_for_work(struct snapshots *s)
{
    bool watches = retention_any(&s->options.retention);
    bool retries = s->failed || s->fault.status;
    uint64_t until_us = clock_mono_us() + (retries ? SNAPSHOT_RETRY_S : WATCH_S) * 1000000u;
    bool wakes = retries || watches || keep_free_is_on() || s->displaced;
    wakes = wakes || s->restore_bytes || s->dry_run_bytes || s->full_us || s->is_tight;
    if (!thread_wait_until(&s->changed, &s->lock, wakes ? until_us : UINT64_MAX)) {
        s->failed = false;
        s->arrived = s->arrived || s->fault.status;
    }
    if (s->displaced) {
        pthread_mutex_unlock(&s->lock);
        trim_browser(s, false);
        pthread_mutex_lock(&s->lock);
    }
    watch_restores(s);
    if (watches)
        watch(s);
    make_room(s);
    yield_to_log(s);
    s->is_tight = s->is_tight && !fits_amply(s);
}

static void *snapshot_thread(void *arg)
{
    struct snapshots *s = arg;
    pthread_mutex_lock(&s->lock);
    while (!s->closing) {
        if (s->arrived)
            tidy(s, false);
        else if (!list_is_empty(&s->restores))
            take_for_restore(s);
        else if (is_due(s) || !list_is_empty(&s->asked))
            take(s);
        else
            wait_for_work(s);
    }
    end(s, &s->asked, -EINTR);
    end(s, &s->restores, -EINTR);
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/*
 * An old --recover may have left a snapshot that was received but not installed. Terms never fall
 * along one log, so one with a higher index than the store and a lower term is of the old cluster.
 * Returns how many remain, or a negative errno.
 */
static int abandon_foreign(const struct snapshots_options *o, struct snapshot *all, int count,
                           char why[STORE_WHY_BYTES])
{
    int kept = 0;
    for (int i = 0; i < count; i++) {
        if (all[i].cluster != 0 || all[i].index <= store_applied_index(o->store) ||
            all[i].term >= store_applied_term(o->store)) {
            all[kept++] = all[i];
            continue;
        }
        int status = snapshot_abandon(o->dir, all[i].name, "is of the cluster before --recover");
        if (status < 0) {
            snprintf(why, STORE_WHY_BYTES,
                     "%.200s/%s is of the cluster before --recover, and cannot be renamed: %s. "
                     "Move it elsewhere",
                     o->dir, all[i].name, strerror(-status));
            return status;
        }
    }
    return kept;
}

int snapshots_init(struct snapshots **out, const struct snapshots_options *options,
                   char why[STORE_WHY_BYTES])
{
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    struct snapshot_fault fault;
    int count = snapshot_open_dir(options->dir, all, &fault, why);
    if (count > 0)
        count = abandon_foreign(options, all, count, why);
    if (count < 0)
        return count;
    struct snapshots *s = memory_zalloc(sizeof(*s));
    s->options = *options;
    s->dir = memory_strdup(options->dir);
    s->applied_index = store_applied_index(options->store);
    s->browser = browser_open(s->dir, options->links_dir);
    if (options->handover)
        browser_restore(s->browser, options->handover);
    s->displaced = browser_set(s->browser, all, count);
    s->count = retention_count_ordinary(all, count);
    s->dry_run_bytes = snapshot_sweep_dry_runs(s->dir, false);
    s->fault = fault;
    s->newest_us = clock_mono_us();
    note_bytes(s, all, count);
    report_spare(s);
    if (s->count > 0)
        s->newest = all[0];
    /* The previous run may have given up its last one. A small one hardly fills a disk. */
    s->is_tight =
        count == 0 && store_stored_bytes(options->store) >= SPACE_SNAPSHOT_BYTES && !fits_amply(s);
    s->period = retention_period(&options->retention, s->newest.made_ns);
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    list_init(&s->asked);
    list_init(&s->restores);
    list_init(&s->taking);
    list_init(&s->ended);
    thread_start(&s->thread, "snapshot", snapshot_thread, s);
    *out = s;
    return 0;
}

void snapshots_stop(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    s->closing = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    pthread_join(s->thread, NULL);
}

void snapshots_close(struct snapshots *s)
{
    if (!s->closing)
        snapshots_stop(s);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
    browser_close(s->browser);
    memory_free(s->dir);
    memory_free(s);
}

void snapshots_received(struct snapshots *s, const struct snapshot *received)
{
    pthread_mutex_lock(&s->lock);
    if (received->index > s->newest.index) {
        s->newest = *received;
        s->newest_us = clock_mono_us();
        s->log_bytes = 0;
    }
    raise_to(&s->applied_index, received->index);
    s->arrived = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void snapshots_want(struct snapshots *s, uint64_t index)
{
    pthread_mutex_lock(&s->lock);
    s->wanted_index = index > s->wanted_index ? index : s->wanted_index;
    if (s->newest.index >= index)
        s->damaged = true; /* or it would have been found */
    if (is_due(s)) /* each signal restarts the wait after a failure, and a member asks often */
        pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void snapshots_renew(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    s->damaged = s->newest.index > 0;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void snapshots_renew_if_gone(struct snapshots *s)
{
    char path[SNAPSHOT_PATH_BYTES];
    struct snapshot newest = snapshots_newest(s);
    snapshot_path(path, s->dir, newest.name);
    if (access(path, F_OK) == 0)
        return;
    pthread_mutex_lock(&s->lock);
    s->is_tight = !fits_amply(s);
    if (s->is_tight || is_crowded(s))
        forget_newest(s);
    s->arrived = true;
    pthread_mutex_unlock(&s->lock);
    snapshots_renew(s);
}

void snapshots_set_sound(struct snapshots *s, bool is_sound)
{
    s->is_sound = is_sound;
}

void snapshots_set_full(struct snapshots *s, bool is_full)
{
    pthread_mutex_lock(&s->lock);
    if (is_full != (s->full_us != 0)) {
        s->full_us = is_full ? clock_mono_us() : 0;
        if (!s->failed) /* as in snapshots_want() */
            pthread_cond_signal(&s->changed);
    }
    pthread_mutex_unlock(&s->lock);
}

uint64_t snapshots_bytes(const struct snapshots *s)
{
    return s->bytes;
}

void snapshots_applied(struct snapshots *s, uint64_t index, uint64_t log_bytes)
{
    debug_assert_thread("loop");
    pthread_mutex_lock(&s->lock);
    s->applied_index = index;
    s->log_bytes += log_bytes;
    if (is_due(s))
        pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void snapshots_order(struct snapshots *s, struct backend_order *order)
{
    debug_assert_thread("loop");
    pthread_mutex_lock(&s->lock);
    bool taken = !s->closing;
    if (taken)
        list_push_back(order->purpose == SNAPSHOT_ORDINARY ? &s->asked : &s->restores,
                       &order->link);
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    if (!taken)
        order->done(order, -EINTR);
}

void snapshots_cancel(struct snapshots *s, struct backend_order *order)
{
    pthread_mutex_lock(&s->lock);
    bool ours = list_is_linked(&order->link);
    if (ours)
        list_remove(&order->link);
    pthread_mutex_unlock(&s->lock);
    if (ours)
        order->done(order, -EINTR);
}

struct browser *snapshots_browser(const struct snapshots *s)
{
    return s->browser;
}

struct snapshot snapshots_newest(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    struct snapshot newest = s->newest;
    pthread_mutex_unlock(&s->lock);
    return newest;
}

uint64_t snapshots_taking_index(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t index = s->taking_index;
    pthread_mutex_unlock(&s->lock);
    return index;
}

bool snapshots_is_taking(const struct snapshots *s)
{
    return s->is_taking || s->dry_run_bytes;
}

bool snapshots_have_failed(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    bool failed = s->told;
    pthread_mutex_unlock(&s->lock);
    return failed;
}

struct snapshot_fault snapshots_fault(struct snapshots *s)
{
    pthread_mutex_lock(&s->lock);
    struct snapshot_fault fault = s->fault;
    pthread_mutex_unlock(&s->lock);
    return fault;
}

size_t snapshots_text(struct snapshots *s, char *out, size_t out_bytes)
{
    struct snapshot newest = snapshots_newest(s);
    if (newest.index)
        return describe(s, &newest, out, out_bytes);
    int n = s->restore_bytes ? snprintf(out, out_bytes, "directory: %s\n", s->dir) : 0;
    return n < 0 || (size_t)n >= out_bytes ? 0 : (size_t)n;
}
