/* SPDX-License-Identifier: MIT */
#include "node/status/watches/fleet_watch.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/report.h"

enum { REST_FACTOR = 20 }; /* thousands of volumes take at most this part of a processor */

/* The warning is repeated only after the use has fallen well below it. */
static const double nearly_full = 0.9, no_longer_full = 0.8;

struct watched {
    struct store_volume volume;
    size_t path_at; /* in `paths`; escaped */
    bool warned_full;
};

static double fullness(const struct store_volume *v)
{
    double bytes = (double)v->bytes / (double)v->quota_bytes;
    double files = (double)v->files / (double)v->quota_files;
    return bytes > files ? bytes : files;
}

static size_t count_of(const struct array *volumes)
{
    return volumes->bytes / sizeof(struct watched);
}

/* ---- Listing ---- */

struct listing {
    const struct fleet_watch *before;
    size_t next_before;
    struct array volumes;
    struct array paths;
};

/* IDs ascend in both lists. NULL: the volume is new. */
static const struct watched *find_before(struct listing *l, uint32_t id)
{
    const struct watched *all = (const void *)l->before->volumes.data;
    size_t count = count_of(&l->before->volumes);
    while (l->next_before < count && all[l->next_before].volume.id < id)
        l->next_before++;
    return l->next_before < count && all[l->next_before].volume.id == id ? &all[l->next_before]
                                                                         : NULL;
}

static void add_volume(void *ctx, const struct store_volume *v, const char *raw_path)
{
    struct listing *l = ctx;
    const struct watched *before = find_before(l, v->id);
    struct watched now = {.volume = *v, .path_at = l->paths.bytes};
    size_t bytes = strlen(raw_path);
    char *path = array_extend(&l->paths, escape_length(raw_path, bytes) + 1);
    *escape_encode(path, raw_path, bytes) = '\0';

    const char *old_path = before ? l->before->paths.data + before->path_at : path;
    if (v->credentials && strcmp(old_path, path) != 0)
        report_warn("the volume %s was renamed to %s, and its clients follow it: deleting its "
                    "files empties them all. To deploy, use raftfsctl sync instead",
                    old_path, path);
    bool had_warned = before && before->warned_full;
    now.warned_full = fullness(v) >= (had_warned ? no_longer_full : nearly_full);
    if (now.warned_full && !had_warned)
        report_warn("the volume %s (ID %" PRIu32 ") has used %" PRIu64 " of %" PRIu64
                    " bytes and %" PRIu64 " of %" PRIu64
                    " files: delete some, or raise its quota with raftfsctl volume set",
                    path, v->id, v->bytes, v->quota_bytes, v->files, v->quota_files);
    array_append(&l->volumes, &now, sizeof(now));
}

static int fullest_first(const void *a, const void *b)
{
    double x = fullness(a), y = fullness(b);
    return (x < y) - (x > y);
}

static void publish(struct fleet_watch *w)
{
    const struct watched *all = (const void *)w->volumes.data;
    size_t count = count_of(&w->volumes);
    struct array shown = {0};
    for (size_t i = 0; i < count; i++)
        array_append(&shown, &all[i].volume, sizeof(all[i].volume));
    if (count > FLEET_WATCH_SHOWN) {
        qsort(shown.data, count, sizeof(all->volume), fullest_first);
        shown.bytes = FLEET_WATCH_SHOWN * sizeof(all->volume);
    }
    pthread_mutex_lock(&w->lock);
    struct array old = w->shown;
    w->shown = shown;
    pthread_mutex_unlock(&w->lock);
    array_free(&old);
}

/* A store that cannot be read has a line of its own in `health:`. */
void fleet_watch_check(struct fleet_watch *w, struct store *store)
{
    struct listing l = {.before = w};
    uint64_t index = store_applied_index(store), began_us = clock_thread_us();
    if (index == w->index || clock_mono_us() < w->rest_until_us || store_is_suspect(store))
        return;
    int status = store_list_volumes(store, add_volume, &l);
    array_free(status == 0 ? &w->volumes : &l.volumes);
    array_free(status == 0 ? &w->paths : &l.paths);
    w->index = index;
    w->rest_until_us = clock_mono_us() + REST_FACTOR * (clock_thread_us() - began_us);
    if (status < 0)
        return;
    w->volumes = l.volumes;
    w->paths = l.paths;
    publish(w);
}

struct array fleet_watch_shown(struct fleet_watch *w)
{
    struct array copy = {0};
    pthread_mutex_lock(&w->lock);
    array_append(&copy, w->shown.data, w->shown.bytes);
    pthread_mutex_unlock(&w->lock);
    return copy;
}

/* ---- Credentials ---- */

void fleet_watch_log_grant(const struct store_grant *grant, const char *author)
{
    bool added = grant->kind == STORE_GRANT_ADDED;
    report_info("the credential %s (%s, volume ID %" PRIu32 ") was %s through %s", grant->name,
                grant->writes ? "rw" : "ro", grant->volume, added ? "granted" : "revoked", author);
}

/* ---- Start and end ---- */

void fleet_watch_init(struct fleet_watch *w)
{
    *w = (struct fleet_watch){0};
    pthread_mutex_init(&w->lock, NULL);
}

void fleet_watch_close(struct fleet_watch *w)
{
    array_free(&w->volumes);
    array_free(&w->paths);
    array_free(&w->shown);
    pthread_mutex_destroy(&w->lock);
}
