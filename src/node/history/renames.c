/* SPDX-License-Identifier: MIT */
#include "node/history/renames.h"

#include <stdlib.h>
#include <xxhash.h>

struct renamed_run {
    uint64_t id;
    int64_t first_ns;
};

struct renamed_dir {
    struct map_link link; /* by the hash of its path */
    uint64_t newest_seq;
    struct array runs; /* newest first */
};

void renames_init(struct renames *renames, struct archive *a)
{
    *renames = (struct renames){.archive = a, .loaded_after = INT64_MAX};
    map_init(&renames->dirs);
}

void renames_free(struct renames *renames)
{
    map_for_each (link, &renames->dirs) {
        struct renamed_dir *dir = map_entry(link, struct renamed_dir, link);
        map_remove(&renames->dirs, link);
        array_free(&dir->runs);
        memory_free(dir);
    }
    map_close(&renames->dirs);
}

/* Moves `*rest` past its first slash and name, and adds them to the hash. The root's is 0. */
static uint64_t descend(uint64_t hash, const char **rest)
{
    const char *name = *rest;
    *rest = strchrnul(name + 1, '/');
    return XXH3_64bits_withSeed(name, (size_t)(*rest - name), hash);
}

static struct renamed_dir *find(const struct renames *renames, uint64_t hash)
{
    return map_entry(map_find(&renames->dirs, hash), struct renamed_dir, link);
}

static struct renamed_dir *add(struct renames *renames, const char *path, uint64_t seq)
{
    uint64_t hash = 0;
    while (*path)
        hash = descend(hash, &path);
    struct renamed_dir *dir = find(renames, hash);
    if (!dir) {
        dir = memory_zalloc(sizeof(*dir));
        map_insert(&renames->dirs, hash, &dir->link);
    }
    dir->newest_seq = seq > dir->newest_seq ? seq : dir->newest_seq;
    return dir;
}

void renames_note(struct renames *renames, const struct record *r)
{
    add(renames, r->path, r->head.seq);
}

static void load_after(struct renames *renames, uint64_t seq)
{
    struct archive *a = renames->archive;
    if (seq >= renames->loaded_after)
        return;
    sqlite3_stmt *s = archive_query(a,
                                    "SELECT id, first_ns, path FROM item INDEXED BY subtrees"
                                    " WHERE kind & 4 AND id>? AND id<=? ORDER BY id DESC",
                                    "nn", seq, renames->loaded_after);
    while (archive_step(a, s)) {
        const struct renamed_run run = {archive_number(s, 0), (int64_t)archive_number(s, 1)};
        const char *path = (const char *)sqlite3_column_text(s, 2);
        array_append(&add(renames, path ? path : "", run.id)->runs, &run, sizeof(run));
    }
    renames->loaded_after = seq;
}

/* Whether the directory's first run after `seq` has begun by that time. */
static bool has_run_until(const struct renamed_dir *dir, uint64_t seq, int64_t time_ns)
{
    const struct renamed_run *runs = (const void *)dir->runs.data;
    size_t later = 0, end = dir->runs.bytes / sizeof(*runs);
    while (later < end) {
        size_t middle = later + (end - later) / 2;
        if (runs[middle].id > seq)
            later = middle + 1;
        else
            end = middle;
    }
    return later > 0 && runs[later - 1].first_ns <= time_ns;
}

bool renames_until(struct renames *renames, const struct record *r, int64_t time_ns)
{
    uint64_t hash = 0, seq = r->head.seq;
    load_after(renames, seq);
    for (const char *rest = r->path; *rest && renames->dirs.count; hash = descend(hash, &rest)) {
        const struct renamed_dir *dir = find(renames, hash);
        if (dir && dir->newest_seq > seq &&
            (time_ns == INT64_MAX || has_run_until(dir, seq, time_ns)))
            return true;
    }
    return false;
}

bool renames_since(struct renames *renames, const struct record *r)
{
    return renames_until(renames, r, INT64_MAX);
}

static int compare_records(const void *a, const void *b)
{
    uint64_t x = ((const struct record *)a)->head.seq, y = ((const struct record *)b)->head.seq;
    return (x > y) - (x < y);
}

size_t renames_read(struct archive *a, uint64_t index, struct array *copies, struct array *sorted)
{
    struct array records = {0};
    struct record r;
    sqlite3_stmt *s =
        archive_query(a, "SELECT id, last_index FROM item WHERE kind & 4 ORDER BY id DESC", "");
    while (archive_step(a, s) && archive_number(s, 1) > index &&
           archive_get(a, archive_number(s, 0), &records))
        record_for_each (&r, &records)
            if (r.head.index > index && (r.head.flags & RECORD_SUBTREE))
                record_append(copies, &r);
    sqlite3_reset(s);
    array_free(&records);
    record_for_each (&r, copies)
        array_append(sorted, &r, sizeof(r));
    size_t count = sorted->bytes / sizeof(r);
    if (count)
        qsort(sorted->data, count, sizeof(r), compare_records);
    return count;
}
