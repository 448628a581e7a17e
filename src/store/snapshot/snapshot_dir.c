/* SPDX-License-Identifier: MIT */
#include "store/snapshot/snapshot_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/debug_assert.h"
#include "base/report.h"
#include "disk/file.h"
#include "formats/level.h"
#include "store/sqlite/waiting.h"
#include "store/tables/progress.h"
#include "store/tables/schema.h"

enum {
    NS_A_SECOND = 1000000000,
    ORDERED_S = 300, /* a later time is that of a wrong clock, and is not followed */
};

static _Atomic(uint64_t) own_cluster;

void snapshot_set_own_cluster(uint64_t cluster)
{
    own_cluster = cluster;
}

uint64_t snapshot_own_cluster(void)
{
    return own_cluster;
}

void snapshot_path(char path[SNAPSHOT_PATH_BYTES], const char *dir, const char *name)
{
    snprintf(path, SNAPSHOT_PATH_BYTES, "%s/%s", dir, name);
}

/* Within a read transaction. */
static int read_rows(struct sql *sql, struct snapshot *out)
{
    struct store_state state = {0};
    struct schema_meta meta;
    int status = meta_read(sql, &meta);
    if (status < 0)
        return status;
    if (!schema_is_known(meta.format) || progress_load_level(sql) > LEVEL_HIGHEST)
        return -EPROTO;
    progress_load_state(sql, &state);
    out->id = meta.snapshot_id;
    out->cluster = meta.snapshot_cluster;
    out->term = state.applied_term;
    out->index = state.applied_index;
    out->changed_ns = (int64_t)state.last_stamp;
    return 0;
}

static const char *const suffixes[] = {[SNAPSHOT_ORDINARY] = ".db",
                                       [SNAPSHOT_FOR_RESTORE] = SNAPSHOT_SUFFIX_RESTORE,
                                       [SNAPSHOT_FOR_DRY_RUN] = SNAPSHOT_SUFFIX_DRY_RUN};

static enum snapshot_purpose purpose_of(const char *name)
{
    const char *suffix = strchrnul(name, '.');
    return strcmp(suffix, SNAPSHOT_SUFFIX_RESTORE) == 0   ? SNAPSHOT_FOR_RESTORE
           : strcmp(suffix, SNAPSHOT_SUFFIX_DRY_RUN) == 0 ? SNAPSHOT_FOR_DRY_RUN
                                                          : SNAPSHOT_ORDINARY;
}

int snapshot_look(const char *path, struct snapshot *out)
{
    debug_assert(waiting_is_allowed());
    struct sql sql;
    struct stat st;
    *out = (struct snapshot){0};
    int status = stat(path, &st) < 0 ? -errno : sql_open(&sql, path, SQLITE_OPEN_READONLY);
    if (status < 0)
        return status;
    sql_begin(&sql, false);
    status = read_rows(&sql, out);
    sql.error = status ? status : sql.error; /* SQLite may have ended the transaction */
    status = sql_end(&sql);
    sql_close(&sql);
    const char *slash = strrchr(path, '/');
    out->bytes = (uint64_t)st.st_size;
    out->made_ns = (int64_t)st.st_mtim.tv_sec * NS_A_SECOND + st.st_mtim.tv_nsec;
    snprintf(out->name, sizeof(out->name), "%s", slash ? slash + 1 : path);
    out->purpose = purpose_of(out->name);
    return status;
}

static bool is_snapshot(const char *name)
{
    size_t n = strlen(name);
    return n > 3 && n < SNAPSHOT_NAME_BYTES && strcmp(name + n - 3, ".db") == 0;
}

static bool precedes(const struct snapshot *a, const struct snapshot *b)
{
    return a->purpose != b->purpose ? a->purpose < b->purpose : a->index > b->index;
}

/* Inserts in order, newest first; a full list loses its oldest. Returns the new count. */
static int add(struct snapshot all[SNAPSHOT_MOST_LISTED], int count, const struct snapshot *s)
{
    int at = count;
    for (; at > 0 && precedes(s, &all[at - 1]); at--)
        if (at < SNAPSHOT_MOST_LISTED)
            all[at] = all[at - 1];
    if (at < SNAPSHOT_MOST_LISTED)
        all[at] = *s;
    return count < SNAPSHOT_MOST_LISTED ? count + 1 : count;
}

/* A node that is joining cannot tell yet. */
static bool is_own(const char *path, const struct snapshot *s)
{
    static _Thread_local uint64_t reported_us;
    uint64_t own = own_cluster;
    if (s->cluster == 0 || s->cluster == own)
        return true;
    if (own && report_is_due(&reported_us))
        report_warn("%s is ignored: it is a snapshot of cluster %016" PRIx64 ", not %016" PRIx64
                    ". Move it elsewhere; raftfs --restore starts a new cluster from it",
                    path, s->cluster, own);
    return false;
}

bool snapshot_is_useless(int status)
{
    return status == -EUCLEAN || status == -EPROTO || status == -EISDIR;
}

static void note_fault(const char *dir, const char *name, int status, struct snapshot_fault *fault)
{
    static _Thread_local uint64_t reported_us;
    bool useless = snapshot_is_useless(status);
    if (report_is_due(&reported_us))
        report_warn("%s/%s cannot be read as a snapshot: %s; %s", dir, name, strerror(-status),
                    useless ? "ignoring it; delete it" : "check this node's disk");
    if (fault && (fault->status == 0 || !useless)) {
        fault->status = status;
        snprintf(fault->name, sizeof(fault->name), "%.*s", SNAPSHOT_NAME_BYTES - 1, name);
    }
}

int snapshot_list(const char *dir, struct snapshot out[SNAPSHOT_MOST_LISTED],
                  struct snapshot_fault *fault)
{
    debug_assert(waiting_is_allowed());
    if (fault)
        *fault = (struct snapshot_fault){0};
    DIR *d = opendir(dir);
    if (!d)
        return -errno;
    int count = 0, error = 0;
    for (struct dirent *e; !error && (e = readdir(d));) {
        if (!is_snapshot(e->d_name))
            continue;
        char path[SNAPSHOT_PATH_BYTES];
        snapshot_path(path, dir, e->d_name);
        struct snapshot found;
        int status = snapshot_look(path, &found);
        if (status == 0)
            count = is_own(path, &found) ? add(out, count, &found) : count;
        else if (status == -EMFILE || status == -ENFILE) /* which says nothing of the file */
            error = status;
        else if (status != -ENOENT) /* pushed out by a newer one meanwhile */
            note_fault(dir, e->d_name, status, fault);
    }
    closedir(d);
    return error ? error : count;
}

int snapshot_open_dir(const char *dir, struct snapshot out[SNAPSHOT_MOST_LISTED],
                      struct snapshot_fault *fault, char why[STORE_WHY_BYTES])
{
    char path[SNAPSHOT_PATH_BYTES];
    snapshot_path(path, dir, SNAPSHOT_NEW);
    int status = mkdir(dir, 0700) < 0 && errno != EEXIST ? -errno : 0;
    if (status == 0 && unlink(path) < 0 && errno != ENOENT)
        status = -errno;
    if (status == 0)
        status = snapshot_list(dir, out, fault);
    if (status < 0) {
        snprintf(why, STORE_WHY_BYTES, "%s cannot be used: %s; check its owner and mode", dir,
                 strerror(-status));
    }
    return status;
}

int snapshot_abandon(const char *dir, const char *name, const char *why)
{
    char path[SNAPSHOT_PATH_BYTES], aside[SNAPSHOT_PATH_BYTES + 16];
    snapshot_path(path, dir, name);
    snprintf(aside, sizeof(aside), "%s.abandoned", path);
    int status = rename(path, aside) < 0 ? -errno : file_sync_dir(dir);
    if (status == 0)
        report_warn(
            "%s %s, so it is not used. Delete it, or start a cluster from it with --restore", aside,
            why);
    return status;
}

/* The mtime is the snapshot's time, and stays. */
static int erase_cluster(const char *path, int64_t made_ns)
{
    struct sql sql;
    int status = sql_open(&sql, path, SQLITE_OPEN_READWRITE);
    if (status < 0)
        return status;
    status = meta_erase_cluster(&sql);
    sql_close(&sql);
    struct timespec time = {.tv_sec = made_ns / NS_A_SECOND, .tv_nsec = made_ns % NS_A_SECOND};
    const struct timespec times[] = {time, time};
    return utimensat(AT_FDCWD, path, times, 0) < 0 ? -errno : status;
}

void snapshot_erase_cluster(const char *dir)
{
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    char path[SNAPSHOT_PATH_BYTES];
    int count = snapshot_list(dir, all, NULL);
    for (int i = 0; i < count; i++) {
        snapshot_path(path, dir, all[i].name);
        int status = all[i].cluster ? erase_cluster(path, all[i].made_ns) : 0;
        if (status < 0)
            report_warn("cannot update %s: %s; only --restore can use it from now on", path,
                        strerror(-status));
    }
}

/* ---- Time ---- */

void snapshot_time(const struct snapshot *s, char out[SNAPSHOT_TIME_BYTES])
{
    struct tm utc;
    time_t made_s = s->made_ns / NS_A_SECOND;
    strftime(out, SNAPSHOT_TIME_BYTES, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&made_s, &utc));
}

void snapshot_change_time(const struct snapshot *s, char out[SNAPSHOT_TIME_BYTES])
{
    out[0] = '\0';
    if (s->changed_ns > 0)
        snapshot_time(&(struct snapshot){.made_ns = s->changed_ns}, out);
}

static bool has_time_within(DIR *d, time_t first_s, time_t last_s)
{
    struct stat st;
    rewinddir(d);
    for (struct dirent *e; (e = readdir(d));)
        if (is_snapshot(e->d_name) && fstatat(dirfd(d), e->d_name, &st, 0) == 0 &&
            st.st_mtim.tv_sec >= first_s && st.st_mtim.tv_sec <= last_s)
            return true;
    return false;
}

int snapshot_set_time(const char *dir, int fd, int64_t time_ns)
{
    DIR *d = opendir(dir);
    if (!d)
        return -errno;
    struct timespec time = {.tv_sec = time_ns / NS_A_SECOND, .tv_nsec = time_ns % NS_A_SECOND};
    time_t horizon_s = time.tv_sec + ORDERED_S;
    while (has_time_within(d, time.tv_sec, time.tv_sec > horizon_s ? time.tv_sec : horizon_s))
        time.tv_sec++;
    closedir(d);
    const struct timespec times[] = {time, time};
    return futimens(fd, times) < 0 ? -errno : 0;
}

int snapshot_publish(const char *dir, const char *made, struct snapshot *s)
{
    char from[SNAPSHOT_PATH_BYTES], to[SNAPSHOT_PATH_BYTES], name[SNAPSHOT_NAME_BYTES];
    if (s->purpose == SNAPSHOT_FOR_DRY_RUN) /* each run deletes its own */
        snprintf(name, sizeof(name), "%016" PRIx64 "%s", s->id, suffixes[s->purpose]);
    else
        snprintf(name, sizeof(name), "%" PRIu64 "-%" PRIu64 "%s", s->term, s->index,
                 suffixes[s->purpose]);
    snapshot_path(from, dir, made);
    snapshot_path(to, dir, name);
    if (rename(from, to) < 0)
        return -errno;
    int status = file_sync_dir(dir);
    return status < 0 ? status : snapshot_look(to, s);
}

bool snapshot_remove_unused(const char *dir, const char *name)
{
    char path[SNAPSHOT_PATH_BYTES];
    snapshot_path(path, dir, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_used = flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK;
    bool is_gone = !is_used && unlink(path) == 0;
    close(fd);
    return is_gone;
}

uint64_t snapshot_sweep_dry_runs(const char *dir, bool removes)
{
    uint64_t bytes = 0;
    struct stat st;
    DIR *d = opendir(dir);
    if (!d)
        return 0;
    for (struct dirent *e; (e = readdir(d));)
        if (purpose_of(e->d_name) == SNAPSHOT_FOR_DRY_RUN &&
            !(removes && snapshot_remove_unused(dir, e->d_name)) &&
            fstatat(dirfd(d), e->d_name, &st, 0) == 0)
            bytes += (uint64_t)st.st_size;
    closedir(d);
    return bytes;
}
