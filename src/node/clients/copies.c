/* SPDX-License-Identifier: MIT */
/*
 * copies.c - copies of volumes, for clients that are new or behind the records.
 *
 * One copy is made at a time, on libuv's pool, and followed by a rest that is as long. All clients
 * of the volume share it, for as long as the records lead on from it: asking again and again causes
 * no more copies than the volume's changes do. A copy is an unlinked file in the data directory.
 *
 * Copies only borrow disk space (disk/space.h). None is begun that would not fit, and when the disk
 * fills or a snapshot needs the space, their readers are disconnected.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "disk/space.h"
#include "formats/deadlines.h"
#include "node/clients/server.h"
#include "store/tables/volumes.h"

enum {
    VOLUME_COPIES = 4, /* being sent; one more disconnects the readers of the oldest */
    KEPT_MS = 10 * 1000,
    LEAST_REST_MS = 10,
    FREEING_MS = 5 * 1000, /* a file system may take that long to show a file's space as free */
};

struct copying {
    uv_work_t work;
    struct server *server;
    uint32_t volume;
    atomic_bool cancel;
    uint64_t started_us;
    int status;
    struct copy made;
};

static struct copy *copy_of(struct list_link *link)
{
    return list_entry(link, struct copy, link);
}

static void free_copy(struct server *s, struct copy *copy)
{
    s->copy_bytes -= copy->item.bytes;
    list_remove(&copy->link);
    close(copy->fd);
    memory_free(copy);
}

void copies_expire(struct server *s, struct volume *v, bool now)
{
    list_for_each (link, &v->copies) {
        struct copy *copy = copy_of(link);
        bool old =
            link != list_last(&v->copies) || s->tick >= copy->used_tick + SERVER_TICKS(KEPT_MS);
        if (copy->readers == 0 && (now || old))
            free_copy(s, copy);
    }
}

/* ---- Disk space ---- */

static void lend(struct server *s)
{
    if (s->copy_bytes < s->lent_bytes && s->tick < s->lent_tick + SERVER_TICKS(FREEING_MS))
        return;
    s->lent_bytes = s->copy_bytes;
    s->lent_tick = s->tick;
    store_lend_space(s->store, s->lent_bytes);
}

static uint64_t held_bytes(const struct volume *v)
{
    uint64_t bytes = 0;
    list_for_each_entry (const struct copy, copy, &v->copies, link)
        bytes += copy->item.bytes;
    return bytes;
}

/* NULL: none holds more than `least_bytes`. */
static struct volume *largest_holder(const struct server *s, uint64_t least_bytes)
{
    struct volume *largest = NULL;
    map_for_each (link, &s->volumes) {
        struct volume *v = map_entry(link, struct volume, link);
        if (held_bytes(v) > least_bytes) {
            least_bytes = held_bytes(v);
            largest = v;
        }
    }
    return largest;
}

static void evict_oldest(struct server *s, struct volume *v, const char *why)
{
    struct copy *oldest = copy_of(list_first(&v->copies));
    oldest->readers++; /* or the last of them would free it */
    list_for_each (link, &v->connections) {
        struct connection *c = list_entry(link, struct connection, of_volume);
        if (c->copy == oldest)
            connection_refuse(c, FEED_BY_TEXT, "%s", why);
    }
    free_copy(s, oldest);
}

static void expire_all(struct server *s, bool now)
{
    map_for_each (link, &s->volumes)
        copies_expire(s, map_entry(link, struct volume, link), now);
}

static const char needs_space[] =
    "it needs the disk space of the volume's copy: free up space there";

static bool is_recalled(const struct server *s)
{
    return s->tick < s->recalled_tick;
}

static bool must_shrink(const struct server *s)
{
    return s->copy_bytes &&
           (is_recalled(s) || !space_allows_copies(disk_space(s->data_dir), s->copy_bytes));
}

void copies_tick(struct server *s)
{
    if (store_space_was_recalled(s->store))
        s->recalled_tick = s->tick + SERVER_TICKS(COPIES_RECALLED_MS);
    expire_all(s, must_shrink(s));
    if (must_shrink(s))
        copies_cancel(s);
    for (struct volume *v; must_shrink(s) && (v = largest_holder(s, 0));)
        evict_oldest(s, v, needs_space);
    lend(s);
}

static uint64_t missing_bytes(const struct server *s, uint64_t bytes)
{
    return space_missing_to_copy(disk_space(s->data_dir), bytes, s->copy_bytes);
}

/* Only a volume that holds far more gives way, or two would evict each other's copies in turn. */
static uint64_t free_up_space(struct server *s, uint64_t bytes)
{
    if (missing_bytes(s, bytes))
        expire_all(s, true);
    for (struct volume *v; missing_bytes(s, bytes) && (v = largest_holder(s, 2 * bytes));)
        evict_oldest(s, v, needs_space);
    return missing_bytes(s, bytes);
}

/* ---- Sharing ---- */

static bool is_useful(const struct copy *copy, const struct connection *c)
{
    uint64_t index = copy->item.index;
    bool fits = c->room_bytes == 0 || copy->expected_bytes <= c->room_bytes;
    return index > c->position &&
           (index >= c->needs_copy ||
            (fits && served_volumes_next_record(c->credential->volume, index)));
}

/* Any client can ask, so that causes at most one copy of a volume in KEPT_MS. */
void copies_fit(struct connection *c, uint64_t room_bytes)
{
    struct server *s = c->server;
    struct volume *v = c->credential->volume;
    const struct copy *newest = copy_of(list_last(&v->copies));
    struct store_volume stored;
    if (room_bytes == 0 || store_get_volume(s->store, (uint32_t)v->link.key, &stored) < 0 ||
        store_copy_bytes(s->store, &stored) > room_bytes)
        return;
    if (!newest || newest->item.index <= c->position || newest->expected_bytes > room_bytes) {
        if (s->tick < v->fitted_tick)
            return;
        v->fitted_tick = s->tick + SERVER_TICKS(KEPT_MS);
    }
    c->room_bytes = room_bytes;
}

struct copy *copies_take(struct connection *c)
{
    struct volume *v = c->credential->volume;
    struct copy *newest = copy_of(list_last(&v->copies));
    if (c->needs_copy == 0)
        c->needs_copy = v->changed;
    if (newest && is_useful(newest, c)) {
        c->needs_copy = 0;
        newest->readers++;
        return newest;
    }
    if (!list_is_linked(&v->wanted))
        list_push_back(&c->server->wanted, &v->wanted);
    return NULL;
}

void copies_release(struct server *s, struct volume *v, struct copy *copy)
{
    copy->readers--;
    copy->used_tick = s->tick;
    copies_expire(s, v, false);
}

/* ---- Making: libuv's pool ---- */

static int read_marks(const char *path, uint32_t id, bool *partial)
{
    struct sql sql;
    struct store_volume volume = {0};
    int status = sql_open(&sql, path, SQLITE_OPEN_READONLY);
    if (status < 0)
        return status;
    sql_begin(&sql, false);
    volumes_read(&sql, id, &volume);
    status = sql_end(&sql);
    sql_close(&sql);
    *partial = volume.marks > 0;
    return status;
}

static int open_copy(const char *path, struct copy *copy)
{
    struct stat st;
    if (stat(path, &st) < 0 || (copy->fd = open(path, O_RDONLY | O_CLOEXEC)) < 0)
        return -errno;
    copy->item.bytes = (uint64_t)st.st_size;
    return 0;
}

static void make(uv_work_t *work)
{
    struct copying *job = work->data;
    struct feed_item *item = &job->made.item;
    const char *path = job->server->copy_path;
    item->is_copy = true;
    job->status =
        store_copy_volume(job->server->store, job->volume, path, &job->cancel, &item->index);
    if (job->status == 0)
        job->status = read_marks(path, job->volume, &item->partial);
    if (job->status == 0)
        job->status = open_copy(path, &job->made);
    unlink(path);
}

/* ---- Making: the server's thread ---- */

static void evict_copies(struct server *s, struct volume *v)
{
    unsigned count = 0;
    copies_expire(s, v, true);
    list_for_each (link, &v->copies)
        count++;
    if (count >= VOLUME_COPIES)
        evict_oldest(s, v, "the copy of the volume was read too slowly");
}

static void add_copy(struct server *s, struct volume *v, const struct copy *made)
{
    struct copy *copy = memory_alloc(sizeof(*copy));
    *copy = *made;
    copy->used_tick = s->tick;
    evict_copies(s, v);
    list_push_back(&v->copies, &copy->link);
    s->copy_bytes += copy->item.bytes;
    s->copies_made++;
    s->stale = true; /* it may be from after a revocation that is not reported yet */
}

/* `failure` is NULL if they may ask again. */
static void notify_waiters(struct volume *v, const char *failure)
{
    list_unlink(&v->wanted); /* clients that need a newer copy ask again */
    list_for_each (link, &v->connections) {
        struct connection *c = list_entry(link, struct connection, of_volume);
        if (c->needs_copy && failure)
            connection_refuse(c, FEED_BY_TEXT, "it cannot copy the volume: %s", failure);
        else if (c->needs_copy)
            server_schedule(c);
    }
}

static void on_rested(uv_timer_t *timer)
{
    (void)timer; /* the end of this iteration calls copies_pump() */
}

static void on_made(uv_work_t *work, int status)
{
    (void)status;
    struct copying *job = work->data;
    struct server *s = job->server;
    struct volume *v = served_volumes_find(s, job->volume);
    s->copy_bytes -= job->made.expected_bytes;
    if (job->status == 0 && (!v || job->cancel))
        close(job->made.fd);
    else if (job->status == 0)
        add_copy(s, v, &job->made);
    if (v)
        notify_waiters(v, job->status < 0 && job->status != -ECANCELED ? strerror(-job->status)
                                                                       : NULL);
    lend(s);
    if (!s->stopping)
        uv_timer_start(&s->rest, on_rested,
                       LEAST_REST_MS + (clock_mono_us() - job->started_us) / 1000, 0);
    s->copying = NULL;
    memory_free(job);
}

/* False: its waiters were refused. */
static bool find_space(struct server *s, struct volume *v, uint64_t *bytes)
{
    char why[FEED_WHY_BYTES];
    struct store_volume stored;
    int status = store_get_volume(s->store, (uint32_t)v->link.key, &stored);
    if (status < 0) {
        notify_waiters(v, strerror(-status));
        return false;
    }
    *bytes = store_copy_bytes(s->store, &stored);
    uint64_t missing = free_up_space(s, *bytes);
    if (missing == 0)
        return true;
    snprintf(why, sizeof(why), "its disk is too full; free up %ju MiB there",
             (uintmax_t)(missing / SPACE_MIB + 1));
    notify_waiters(v, why);
    return false;
}

void copies_pump(struct server *s)
{
    uint64_t bytes;
    if (s->copying || list_is_empty(&s->wanted) || uv_is_active((uv_handle_t *)&s->rest) ||
        is_recalled(s))
        return;
    struct volume *v = list_entry(list_pop_front(&s->wanted), struct volume, wanted);
    if (!find_space(s, v, &bytes))
        return;
    struct copying *job = memory_zalloc(sizeof(*job));
    job->made.expected_bytes = bytes;
    s->copy_bytes += bytes;
    lend(s);
    job->work.data = job;
    job->server = s;
    job->volume = (uint32_t)v->link.key;
    job->started_us = clock_mono_us();
    s->copying = job;
    uv_queue_work(&s->loop, &job->work, make, on_made);
}

void copies_cancel(struct server *s)
{
    if (s->copying)
        s->copying->cancel = true;
}
