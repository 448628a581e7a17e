/* SPDX-License-Identifier: MIT */
#include "store/snapshot/browser.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/thread.h"
#include "formats/handover.h"
#include "formats/snapshot_files.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/sqlite/waiting.h"

struct tree {
    struct snapshot snapshot; /* index 0: there never was one */
    char name[SNAPSHOT_TIME_BYTES];
    bool gone;
    bool displaced;       /* then it is not gone */
    bool invalidated;     /* browser_next_removed() has returned it */
    int64_t lookups;      /* the kernel's references */
    uint32_t files;       /* open ones */
    uint32_t directories; /* likewise */
    uint32_t queries;     /* running */
    uint64_t used;        /* browser.uses at its last use */
    struct store *store;  /* NULL: not open; changes under both locks */
};

struct browser {
    char *dir;
    char *links_dir;
    pthread_mutex_t opening; /* held while a snapshot is opened or closed; taken first */
    pthread_mutex_t lock;    /* of what follows */
    uint64_t uses;
    unsigned newest; /* the number that was given last */
    bool is_handed_over;
    struct tree trees[BROWSER_TREES];
};

struct browser *browser_open(const char *dir, const char *links_dir)
{
    struct browser *h = memory_zalloc(sizeof(*h));
    h->dir = memory_strdup(dir);
    h->links_dir = memory_strdup(links_dir);
    pthread_mutex_init(&h->opening, NULL);
    pthread_mutex_init(&h->lock, NULL);
    return h;
}

static void link_path(const struct browser *h, const struct tree *t, char path[SNAPSHOT_PATH_BYTES])
{
    snprintf(path, SNAPSHOT_PATH_BYTES, "%s/" SNAPSHOT_LINK_PREFIX "%td", h->links_dir,
             t - h->trees);
}

static void remove_link(const struct browser *h, const struct tree *t)
{
    char path[SNAPSHOT_PATH_BYTES];
    link_path(h, t, path);
    unlink(path);
}

/* 0.9.0 hands over a link that only directories need under this name. Delete with that release. */
static void take_link(const struct browser *h, const struct tree *t, const char *path)
{
    char other[SNAPSHOT_PATH_BYTES];
    snprintf(other, sizeof(other), "%s/walked-%td", h->links_dir, t - h->trees);
    (void)rename(other, path);
}

/* Files are still open only in a restart in place. */
void browser_close(struct browser *h)
{
    for (const struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++) {
        if (t->store)
            store_close(t->store);
        if (t->store && !t->files && !(t->directories && h->is_handed_over))
            remove_link(h, t);
    }
    pthread_mutex_destroy(&h->lock);
    pthread_mutex_destroy(&h->opening);
    memory_free(h->links_dir);
    memory_free(h->dir);
    memory_free(h);
}

static bool is_there(const struct tree *t)
{
    return t->snapshot.index && !t->gone;
}

/* ---- The list of trees (under the lock) ---- */

static bool is_same(const struct snapshot *a, const struct snapshot *b)
{
    return a->id == b->id && a->made_ns == b->made_ns && strcmp(a->name, b->name) == 0;
}

/* Returns how many are displaced. */
static unsigned remove_missing(struct browser *h, const struct snapshot *all, int count)
{
    debug_assert_locked(&h->lock);
    unsigned displaced = 0;
    for (struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++) {
        int i = 0;
        while (i < count && !is_same(&t->snapshot, &all[i]))
            i++;
        t->displaced = i == count && !t->gone && t->directories && t->store;
        t->gone = i == count && !t->displaced;
        displaced += t->displaced;
    }
    return displaced;
}

/* Of the displaced snapshots: how many were used after this one, and are still needed. */
static unsigned count_fresher(const struct browser *h, const struct tree *one)
{
    unsigned count = 0;
    for (const struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++)
        count += t->displaced && t->directories && t->used > one->used;
    return count;
}

static bool is_free(const struct tree *t)
{
    return !is_there(t) && t->lookups == 0 && t->files == 0 && t->directories == 0 &&
           t->queries == 0 && !t->store;
}

/* Without a free number, a snapshot is not shown. */
static void add(struct browser *h, const struct snapshot *snapshot)
{
    debug_assert_locked(&h->lock);
    for (unsigned n = 0; n < BROWSER_TREES; n++)
        if (is_there(&h->trees[n]) && is_same(&h->trees[n].snapshot, snapshot)) {
            h->trees[n].snapshot.bytes = snapshot->bytes; /* a handover lacks it */
            return;
        }
    for (unsigned tries = 0; tries < BROWSER_TREES; tries++) {
        h->newest = (h->newest + 1) % BROWSER_TREES;
        struct tree *t = &h->trees[h->newest];
        if (is_free(t)) {
            *t = (struct tree){.snapshot = *snapshot};
            snapshot_time(snapshot, t->name);
            return;
        }
    }
}

/* ---- Opening and closing (under h->opening) ---- */

/* Detaches a store that should be closed, or returns NULL. */
static struct store *take_idle(struct browser *h, unsigned most)
{
    debug_assert_locked(&h->opening);
    unsigned idle = 0;
    struct tree *oldest = NULL;
    struct store *store = NULL;
    pthread_mutex_lock(&h->lock);
    for (struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++) {
        if (!t->store || t->queries || t->files || t->displaced || (t->directories && !t->gone))
            continue;
        idle++;
        if (!oldest || (t->gone && !oldest->gone) ||
            (t->gone == oldest->gone && t->used < oldest->used))
            oldest = t;
    }
    if (oldest && (oldest->gone || idle > most)) {
        store = oldest->store;
        oldest->store = NULL;
    }
    pthread_mutex_unlock(&h->lock);
    if (store)
        remove_link(h, oldest);
    return store;
}

static void close_idle(struct browser *h, unsigned most)
{
    struct store *store;
    while ((store = take_idle(h, most)))
        store_close(store);
}

static int open_tree(struct browser *h, struct tree *t)
{
    debug_assert_locked(&h->opening);
    char path[SNAPSHOT_PATH_BYTES], second[SNAPSHOT_PATH_BYTES];
    struct store *store;
    close_idle(h, BROWSER_IDLE - 1);
    snapshot_path(path, h->dir, t->snapshot.name);
    int status = store_open_snapshot(path, &store);
    if (status == -ENOENT) { /* before browser_set() says so: the kernel's retry finds no name */
        pthread_mutex_lock(&h->lock);
        t->gone = true;
        pthread_mutex_unlock(&h->lock);
        return -ESTALE;
    }
    if (status < 0)
        return status;
    link_path(h, t, second);
    if (link(path, second) < 0)
        report_debug("cannot link %s to %s: %s", path, second, strerror(errno));
    pthread_mutex_lock(&h->lock);
    t->store = store;
    pthread_mutex_unlock(&h->lock);
    return 0;
}

unsigned browser_set(struct browser *h, const struct snapshot *all, int count)
{
    debug_assert(waiting_is_allowed());
    pthread_mutex_lock(&h->opening);
    pthread_mutex_lock(&h->lock);
    unsigned displaced = remove_missing(h, all, count);
    for (int i = 0; i < count; i++)
        add(h, &all[i]);
    pthread_mutex_unlock(&h->lock);
    close_idle(h, 0);
    pthread_mutex_unlock(&h->opening);
    return displaced;
}

unsigned browser_trim(struct browser *h, bool is_disk_low)
{
    debug_assert(waiting_is_allowed());
    unsigned left = 0;
    pthread_mutex_lock(&h->opening);
    for (struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++) {
        char name[SNAPSHOT_TIME_BYTES];
        pthread_mutex_lock(&h->lock);
        bool is_needed = t->displaced && t->directories;
        bool stays = is_needed && !is_disk_low && count_fresher(h, t) < BROWSER_DISPLACED;
        t->gone |= t->displaced && !stays;
        t->displaced = stays;
        memcpy(name, t->name, sizeof(name));
        pthread_mutex_unlock(&h->lock);
        left += stays;
        if (is_needed && !stays)
            report_info("deleted the snapshot of %s although a directory in it is open, because %s",
                        name,
                        is_disk_low ? "the disk is nearly full" : "too many old ones are in use");
    }
    close_idle(h, BROWSER_IDLE);
    pthread_mutex_unlock(&h->opening);
    return left;
}

int browser_begin(struct browser *h, unsigned tree, bool held, struct store **store)
{
    debug_assert(waiting_is_allowed());
    debug_assert(tree < BROWSER_TREES);
    struct tree *t = &h->trees[tree];
    pthread_mutex_lock(&h->opening);
    int status = is_there(t) || (held && t->store) ? 0 : -ESTALE;
    if (status == 0 && !t->store)
        status = open_tree(h, t);
    if (status == 0) {
        *store = t->store;
        pthread_mutex_lock(&h->lock);
        t->queries++;
        t->used = ++h->uses;
        pthread_mutex_unlock(&h->lock);
    }
    pthread_mutex_unlock(&h->opening);
    return status;
}

/* A removed snapshot's disk space is freed once it is closed. */
static void close_gone(struct browser *h)
{
    pthread_mutex_lock(&h->opening);
    close_idle(h, BROWSER_IDLE);
    pthread_mutex_unlock(&h->opening);
}

void browser_end(struct browser *h, unsigned tree)
{
    debug_assert(waiting_is_allowed());
    pthread_mutex_lock(&h->lock);
    count_down(h->trees[tree].queries);
    bool gone = h->trees[tree].gone;
    pthread_mutex_unlock(&h->lock);
    if (gone)
        close_gone(h);
}

void browser_release(struct browser *h, unsigned tree)
{
    pthread_mutex_lock(&h->lock);
    count_down(h->trees[tree].files);
    pthread_mutex_unlock(&h->lock);
    close_gone(h);
}

/* ---- A restart in place ---- */

void browser_save(struct browser *browser, struct handover *h)
{
    browser->is_handed_over = true;
    for (unsigned n = 0; n < BROWSER_TREES; n++) {
        const struct tree *t = &browser->trees[n];
        const struct handover_snapshot record = {.tree = n,
                                                 .lookups = (uint64_t)t->lookups,
                                                 .files = t->files,
                                                 .id = t->snapshot.id,
                                                 .index = t->snapshot.index,
                                                 .made_ns = t->snapshot.made_ns,
                                                 .directories = t->directories};
        if (t->lookups == 0 && t->files == 0 && t->directories == 0)
            continue;
        handover_add(h, HANDOVER_SNAPSHOT, record);
        handover_add_data(h, t->snapshot.name, strlen(t->snapshot.name));
    }
}

/* A snapshot without a link is opened by its name when it is needed, if it is still there. */
void browser_restore(struct browser *browser, const struct handover *h)
{
    char path[SNAPSHOT_PATH_BYTES];
    struct handover_snapshot record;
    handover_for_each (cursor, h, HANDOVER_SNAPSHOT, record) {
        struct tree *t = &browser->trees[record.tree];
        t->snapshot =
            (struct snapshot){.id = record.id, .index = record.index, .made_ns = record.made_ns};
        snprintf(t->snapshot.name, sizeof(t->snapshot.name), "%s", cursor.data);
        snapshot_time(&t->snapshot, t->name);
        t->lookups = (int64_t)record.lookups;
        t->files = (uint32_t)record.files;
        t->directories = (uint32_t)record.directories;
        t->used = ++browser->uses;
        link_path(browser, t, path);
        if (t->directories && t->files == 0)
            take_link(browser, t, path);
        if (t->files || t->directories)
            (void)store_open_snapshot(path, &t->store);
    }
}

/* ---- A lingering mount ---- */

struct browser_number browser_describe(struct browser *h, unsigned tree)
{
    pthread_mutex_lock(&h->lock);
    const struct tree *t = &h->trees[tree];
    const struct browser_number number = {t->lookups, t->snapshot.id, t->snapshot.made_ns};
    pthread_mutex_unlock(&h->lock);
    return number;
}

void browser_claim(struct browser *h, unsigned tree, struct browser_number number)
{
    pthread_mutex_lock(&h->lock);
    struct tree claimed = {.gone = true, .invalidated = true};
    for (struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++) {
        if (is_there(t) && t->lookups == 0 && t->snapshot.id == number.id &&
            t->snapshot.made_ns == number.made_ns) {
            claimed = *t;
            *t = (struct tree){0};
        }
    }
    const struct tree displaced = h->trees[tree];
    claimed.lookups = number.lookups;
    h->trees[tree] = claimed;
    if (is_there(&displaced))
        add(h, &displaced.snapshot);
    pthread_mutex_unlock(&h->lock);
}

bool browser_has(struct browser *h, unsigned tree)
{
    pthread_mutex_lock(&h->lock);
    const bool has = is_there(&h->trees[tree]);
    pthread_mutex_unlock(&h->lock);
    return has;
}

/* ---- The mount ---- */

void browser_hold(struct browser *h, unsigned tree)
{
    debug_assert(tree < BROWSER_TREES);
    pthread_mutex_lock(&h->lock);
    h->trees[tree].files++;
    pthread_mutex_unlock(&h->lock);
}

uint64_t browser_held_bytes(struct browser *h, const char *name)
{
    uint64_t bytes = 0;
    pthread_mutex_lock(&h->lock);
    for (const struct tree *t = h->trees; t < h->trees + BROWSER_TREES; t++)
        if (t->files && is_there(t) && !t->displaced &&
            (!name || strcmp(t->snapshot.name, name) == 0))
            bytes += t->snapshot.bytes;
    pthread_mutex_unlock(&h->lock);
    return bytes;
}

void browser_hold_directory(struct browser *h, unsigned tree)
{
    debug_assert(tree < BROWSER_TREES);
    pthread_mutex_lock(&h->lock);
    h->trees[tree].directories++;
    pthread_mutex_unlock(&h->lock);
}

void browser_release_directory(struct browser *h, unsigned tree)
{
    pthread_mutex_lock(&h->lock);
    count_down(h->trees[tree].directories);
    pthread_mutex_unlock(&h->lock);
}

void browser_add_lookups(struct browser *h, unsigned tree, int64_t times)
{
    pthread_mutex_lock(&h->lock);
    h->trees[tree].lookups += times;
    debug_assert(h->trees[tree].lookups >= 0);
    pthread_mutex_unlock(&h->lock);
}

bool browser_next_removed(struct browser *h, char name[SNAPSHOT_TIME_BYTES])
{
    bool found = false;
    pthread_mutex_lock(&h->lock);
    for (struct tree *t = h->trees; t < h->trees + BROWSER_TREES && !found; t++) {
        found = t->gone && t->lookups > 0 && !t->invalidated;
        if (found) {
            t->invalidated = true;
            memcpy(name, t->name, SNAPSHOT_TIME_BYTES);
        }
    }
    pthread_mutex_unlock(&h->lock);
    return found;
}

int browser_find(struct browser *h, const char *name)
{
    int found = -ENOENT;
    pthread_mutex_lock(&h->lock);
    for (int n = 0; n < BROWSER_TREES && found < 0; n++)
        if (is_there(&h->trees[n]) && strcmp(h->trees[n].name, name) == 0)
            found = n;
    pthread_mutex_unlock(&h->lock);
    return found;
}

bool browser_entry(struct browser *h, unsigned k, char name[SNAPSHOT_TIME_BYTES], unsigned *tree)
{
    bool found = false;
    pthread_mutex_lock(&h->lock);
    for (unsigned n = 0; n < BROWSER_TREES && !found; n++)
        if (is_there(&h->trees[n]) && k-- == 0) {
            memcpy(name, h->trees[n].name, SNAPSHOT_TIME_BYTES);
            *tree = n;
            found = true;
        }
    pthread_mutex_unlock(&h->lock);
    return found;
}
