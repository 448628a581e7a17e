/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/relay.h"

#include <signal.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "fuse/inotify/repeater.h"
#include "fuse/inotify/telling.h"
#include "fuse/mount_state.h"
#include "fuse/mountpoint.h"

enum {
    LOOKING_SHARE = 200, /* one part of the time in so many */
    TELLING_SHARE = 10,
    SORTING_US = 1000,           /* changes that come within that time are sorted together */
    QUIET_US = 20 * 1000,        /* without a change: nobody is kept from writing */
    LOOK_AGAIN_US = 1000 * 1000, /* for watches that have ended */
};

#define FOREVER UINT64_MAX

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- What is changed (any thread) ---- */

static void add(struct relay *relay, struct foreign *change)
{
    struct foreign dropped;
    change->after = relay->version;
    if (backlog_add(&relay->queue, change, &dropped))
        relay->lost_after = lower(relay->lost_after, dropped.after);
    if (relay->sleeps)
        pthread_cond_signal(&relay->added);
    relay->sleeps = false;
}

void mount_relay(struct mount *m, const struct store_touched *items, uint32_t count)
{
    struct relay *relay = &m->relay;
    pthread_mutex_lock(&relay->lock);
    uint64_t version = relay->version;
    for (uint32_t i = 0; i < count && !relay->closing;) {
        const struct store_touched *item = &items[i];
        struct foreign change = foreign_change(items, count, &i);
        if (item->op == 0 && item->name_bytes && relay->watched)
            change = foreign_name(item);
        if (change.kind != FOREIGN_NONE)
            add(relay, &change);
        if (item->name_bytes == 0 && item->attr.version > version)
            version = item->attr.version;
    }
    relay->version = version;
    pthread_mutex_unlock(&relay->lock);
}

void mount_relay_lost(struct mount *m)
{
    struct relay *relay = &m->relay;
    pthread_mutex_lock(&relay->lock);
    relay->lost_after = lower(relay->lost_after, relay->version);
    pthread_cond_signal(&relay->added);
    pthread_mutex_unlock(&relay->lock);
}

/* ---- Which changes are watched ---- */

static void add_due(struct relay *relay, const struct foreign *change)
{
    struct foreign dropped;
    if (backlog_add(&relay->due, change, &dropped))
        listings_mark_untold(&relay->listings, &dropped);
}

/* A change without a name is due by each that its inode has. False: none is watched. */
static bool add_due_by_names(struct relay *relay, struct foreign change)
{
    unsigned names = 0;
    for (; listings_name(&relay->listings, change.ino, names, &change.at); names++)
        add_due(relay, &change);
    return names > 0;
}

/* False: it is not watched, as far as is known. */
static bool add_due_if_watched(struct relay *relay, const struct foreign *change)
{
    if (foreign_is_of_inode(change))
        return add_due_by_names(relay, *change);
    bool watched = listings_has_dir(&relay->listings, change->at.dir) ||
                   listings_has_dir(&relay->listings, change->to.dir) ||
                   watches_inode(&relay->watches, change->ino) ||
                   watches_inode(&relay->watches, change->replaced);
    if (watched)
        add_due(relay, change);
    return watched;
}

static void sort(struct relay *relay, struct backlog *changes, uint64_t lost_after)
{
    struct foreign change, dropped;
    if (changes->count)
        relay->sorted_us = clock_mono_us();
    while (backlog_take(changes, &change)) {
        listings_follow(&relay->listings, &change);
        if (change.own || add_due_if_watched(relay, &change))
            continue;
        if (backlog_add(&relay->missed, &change, &dropped))
            relay->missed_after = lower(relay->missed_after, dropped.after);
    }
    relay->missed_after = lower(relay->missed_after, lost_after);
    relay->outdated = relay->outdated || lost_after != LISTINGS_NONE_LOST;
}

static bool has_missed(const struct relay *relay)
{
    return relay->missed.count || relay->missed_after != LISTINGS_NONE_LOST;
}

/* By the wall clock, each moment without a processor would delay the next look 200 times as long.
 */
static uint64_t thread_cpu_us(void)
{
    struct timespec used;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * 1000000 + (uint64_t)used.tv_nsec / 1000;
}

/* New watches count for what was changed since they were looked for last. */
static void look_for_watches(struct relay *relay)
{
    struct foreign change;
    uint64_t begun_us = thread_cpu_us();
    relay->looked_us = clock_mono_us();
    watches_scan(&relay->watches);
    pthread_mutex_lock(&relay->lock);
    relay->watched = relay->watches.inodes.count > 0; /* first, or a listing could miss a name */
    pthread_mutex_unlock(&relay->lock);
    if (relay->outdated)
        listings_forget(&relay->listings);
    listings_update(&relay->listings, &relay->watches, relay->missed_after);
    budget_spend(&relay->looking, thread_cpu_us() - begun_us);
    relay->outdated = false;
    relay->missed_after = LISTINGS_NONE_LOST;
    while (backlog_take(&relay->missed, &change))
        add_due_if_watched(relay, &change);
}

/* What is untold came before all that is due. */
static void tell_oldest(struct mount *m)
{
    struct relay *relay = &m->relay;
    struct foreign change;
    uint64_t begun_us = clock_mono_us();
    if (listings_take_untold(&relay->listings, &change)) {
        for (unsigned i = 0; listings_name(&relay->listings, change.ino, i, &change.at); i++)
            telling_tell(m, &change);
    } else if (backlog_take(&relay->due, &change)) {
        telling_tell(m, &change);
    }
    budget_spend(&relay->telling, clock_mono_us() - begun_us);
}

/* ---- The thread ---- */

/* Once no more changes come, what waits is told without a limit. */
static uint64_t telling_wait_us(struct relay *relay)
{
    uint64_t since_us = clock_mono_us() - relay->sorted_us;
    return since_us < QUIET_US ? lower(budget_wait_us(&relay->telling), QUIET_US - since_us) : 0;
}

/*
 * Under the lock: how long there is nothing to do. While nothing is known to be watched, changes
 * stay in the queue until there is time to look.
 */
static uint64_t idle_us(struct relay *relay)
{
    uint64_t us = FOREVER;
    bool news = relay->queue.count || relay->lost_after != LISTINGS_NONE_LOST;
    uint64_t since_us = clock_mono_us() - relay->sorted_us;
    if (relay->due.count || relay->listings.untold.count)
        us = telling_wait_us(relay);
    if (has_missed(relay) || (news && !relay->watched))
        us = lower(us, budget_wait_us(&relay->looking));
    if (news && relay->watched)
        us = lower(us, since_us < SORTING_US ? SORTING_US - since_us : 0);
    return us;
}

/* Takes over what has been changed; false if the node leaves. */
static bool wait_for_work(struct relay *relay, struct backlog *changes, uint64_t *lost_after)
{
    uint64_t us;
    pthread_mutex_lock(&relay->lock);
    while (!relay->closing && (us = idle_us(relay)) > 0) {
        relay->sleeps = us == FOREVER || (us > SORTING_US && relay->watched);
        thread_wait_until(&relay->added, &relay->lock, us == FOREVER ? us : clock_mono_us() + us);
    }
    relay->sleeps = false;
    *changes = relay->queue;
    relay->queue = (struct backlog){0};
    *lost_after = relay->lost_after;
    relay->lost_after = LISTINGS_NONE_LOST;
    bool closing = relay->closing;
    pthread_mutex_unlock(&relay->lock);
    return !closing;
}

static bool is_time_to_look(struct relay *relay)
{
    bool due = has_missed(relay) || clock_mono_us() - relay->looked_us > LOOK_AGAIN_US;
    return due && budget_wait_us(&relay->looking) == 0;
}

static void *relay_thread(void *arg)
{
    struct mount *m = arg;
    struct relay *relay = &m->relay;
    struct backlog changes;
    uint64_t lost_after;
    while (wait_for_work(relay, &changes, &lost_after)) {
        sort(relay, &changes, lost_after);
        if (telling_wait_us(relay) == 0)
            tell_oldest(m);
        if (is_time_to_look(relay))
            look_for_watches(relay);
    }
    backlog_free(&changes);
    telling_end(relay);
    return NULL;
}

/* ---- Beginning and end ---- */

void relay_init(struct mount *m)
{
    struct relay *relay = &m->relay;
    pthread_mutex_init(&relay->lock, NULL);
    pthread_cond_init(&relay->added, NULL);
    relay->socket = -1;
    relay->version = store_applied_index(m->store);
    relay->lost_after = relay->missed_after = LISTINGS_NONE_LOST;
    listings_init(&relay->listings, m->store);
    relay->closing = true;
}

void relay_start(struct mount *m)
{
    struct relay *relay = &m->relay;
    struct repeat_order *order = memory_zalloc(sizeof(*order));
    relay->order = order;
    if (mountpoint_device(m->mountpoint, &order->device_major, &order->device_minor) < 0)
        return;
    watches_init(&relay->watches, order->device_major, order->device_minor);
    budget_init(&relay->looking, LOOKING_SHARE);
    budget_init(&relay->telling, TELLING_SHARE);
    relay->closing = false;
    thread_start(&relay->thread, "relay", relay_thread, m);
    relay->started = true;
}

void relay_stop(struct mount *m)
{
    struct relay *relay = &m->relay;
    pthread_mutex_lock(&relay->lock);
    relay->closing = true;
    pid_t repeater = atomic_load(&relay->repeater);
    if (repeater)
        kill(repeater, SIGKILL);
    pthread_cond_signal(&relay->added);
    pthread_mutex_unlock(&relay->lock);
    if (relay->started)
        pthread_join(relay->thread, NULL);
}

void relay_free(struct mount *m)
{
    struct relay *relay = &m->relay;
    if (relay->started)
        watches_free(&relay->watches);
    listings_free(&relay->listings);
    backlog_free(&relay->queue);
    backlog_free(&relay->missed);
    backlog_free(&relay->due);
    memory_free(relay->order);
    pthread_cond_destroy(&relay->added);
    pthread_mutex_destroy(&relay->lock);
}
