/* SPDX-License-Identifier: MIT */
#include "ctl/history/related.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/map.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/history/step.h"
#include "formats/consul_files.h"
#include "formats/editor_files.h"

/* ---- A series of batches, as by sync ---- */

enum {
    CHANGE_LINES = 10,         /* that one change may take in a transaction */
    STAGED_BYTES_PER_MS = 256, /* a large file is written before its step, at least this fast */
};

struct changed_file {
    struct map_link link; /* by the hash of the path */
    uint64_t index;
    bool is_staged;
    char path[];
};

struct batches {
    struct step oldest;  /* it may still turn out to precede the series */
    uint64_t pause_ms;   /* that may lie before it */
    uint64_t weight;     /* of its lines, as a share of TXN_TEXT_BYTES */
    uint64_t taken_back; /* steps after this index are */
    struct map files;
    uint64_t count; /* of the later steps, as are the rest */
    uint64_t all_weight;
    uint64_t before;
};

static const struct changed_file *find_file(struct map *files, const char *path)
{
    uint64_t hash = XXH3_64bits(path, strlen(path));
    for (struct map_link *link = map_find(files, hash); link; link = map_next(link))
        if (strcmp(map_entry(link, struct changed_file, link)->path, path) == 0)
            return map_entry(link, struct changed_file, link);
    return NULL;
}

static void free_files(struct map *files)
{
    map_free_all(files, offsetof(struct changed_file, link));
}

/* False: a later step has changed it. Under a quota, sync deletes a file before it stages it. */
static bool add_file(struct map *files, const char *path, const struct step *step)
{
    size_t bytes = strlen(path) + 1;
    const struct changed_file *later = find_file(files, path);
    if (later)
        return later->index == step->index || (later->is_staged && step->deletes);
    struct changed_file *file = memory_zalloc(sizeof(*file) + bytes);
    file->index = step->index;
    file->is_staged = deploy_is_staging(step->source.path);
    memcpy(file->path, path, bytes);
    map_insert(files, XXH3_64bits(path, bytes - 1), &file->link);
    return true;
}

static void accept_oldest(struct batches *b)
{
    if (b->weight == 0)
        return;
    b->count += b->count == 0 || b->oldest.index <= b->taken_back;
    b->all_weight += b->weight;
    b->before = b->oldest.index - 1;
    b->weight = 0;
    b->pause_ms = SAVE_MS;
}

static bool count_batch(void *ctx, struct history_line *line)
{
    struct batches *b = ctx;
    struct step step;
    if (line->index > b->oldest.index || deploy_is_staging(line->path))
        return true;
    step_start(&step, &b->oldest.file, line);
    if (step.index < b->oldest.index) {
        if (!step_is_soon_after(&b->oldest, &step, b->pause_ms) || strcmp(line->kind, "gap") == 0)
            return false;
        if (strcmp(step.author, b->oldest.author) != 0)
            return true;
        accept_oldest(b);
        b->oldest = step;
    }
    bool renames = step.source.path[0] && !deploy_is_staging(step.source.path);
    if (renames || (step.is_file && !add_file(&b->files, line->path, &step))) {
        b->weight = 0;
        return false;
    }
    uint64_t bytes = step.deletes ? 0 : strtoull(line->size, NULL, 10);
    b->weight += bytes + CHANGE_LINES * (TXN_TEXT_BYTES / TXN_LINES + strlen(line->path));
    b->pause_ms += bytes / STAGED_BYTES_PER_MS;
    return true;
}

int related_find_batches(const struct history_path *h, const struct step *last, uint64_t taken_back,
                         struct latest *latest)
{
    struct batches b = {.oldest = *last, .pause_ms = SAVE_MS, .taken_back = taken_back};
    map_init(&b.files);
    int status = history_read_log(h, FIRST_LINES, count_batch, &b);
    accept_oldest(&b);
    if (b.count > 1 && b.all_weight > TXN_TEXT_BYTES) {
        latest->batches = b.count;
        latest->before_batches = b.before;
    }
    free_files(&b.files);
    return status;
}

/* ---- A burst, as by chmod -R ---- */

struct burst {
    struct step oldest;
    struct step alike; /* the oldest up to which all lines are of one kind */
    char kind[16];
    bool is_mixed;
    struct map others; /* the files that other authors have changed since */
};

static bool extend_burst(void *ctx, struct history_line *line)
{
    struct burst *b = ctx;
    struct step step;
    if (line->index > b->oldest.index)
        return true;
    step_start(&step, &b->oldest.file, line);
    uint64_t pause_ms = step.deletes && b->oldest.deletes ? SAVE_MS : AT_ONCE_MS;
    if (step_is_unrecorded(line) || !step_is_soon_after(&b->oldest, &step, pause_ms))
        return false;
    if (strcmp(step.author, b->oldest.author) != 0) {
        add_file(&b->others, line->path, &step);
        return true;
    }
    if (find_file(&b->others, line->path))
        return false;
    if (!b->kind[0])
        snprintf(b->kind, sizeof(b->kind), "%s", line->kind);
    b->is_mixed |= strcmp(b->kind, line->kind) != 0;
    b->oldest = step;
    if (!b->is_mixed)
        b->alike = step;
    return true;
}

/* Temporary files, which existed neither then nor now, do not count. */
static bool has_changed(const struct history_path *h, const struct past_entry *e)
{
    const struct deploy_entry *v = &e->version;
    char full[2 * CTL_PATH_BYTES];
    struct stat st;
    snprintf(full, sizeof(full), "%s%s", h->ctl->mount, e->path);
    bool exists = lstat(full, &st) == 0;
    if (strcmp(e->path, h->path) == 0) /* it is always listed */
        return !exists || st.st_mode != v->mode || st.st_uid != v->uid || st.st_gid != v->gid;
    return !editor_file_is_swap(e->path) && (e->kind != PAST_ABSENT || exists);
}

static bool changes_more(const struct step *last, const struct history_path *h,
                         const struct past *past, const struct past *taken_back)
{
    struct map files;
    bool found = false;
    map_init(&files);
    for (size_t i = 0; i < taken_back->count; i++)
        if (has_changed(h, &taken_back->entries[i]))
            add_file(&files, taken_back->entries[i].path, last);
    for (size_t i = 0; i < past->count && !found; i++)
        found = !find_file(&files, past->entries[i].path) && has_changed(h, &past->entries[i]);
    free_files(&files);
    return found;
}

/* If the burst has created the directory, only its last steps of one kind can be the mistake. */
int related_find_burst(const struct history_path *h, const struct step *last,
                       const struct past *taken_back, struct latest *latest)
{
    struct burst b = {.oldest = *last, .alike = *last};
    map_init(&b.others);
    int status = history_read_log(h, FIRST_LINES, extend_burst, &b);
    free_files(&b.others);
    const struct step *starts[] = {&b.oldest, &b.alike};
    uint64_t named = latest->batches ? latest->before_batches : taken_back->index;
    for (size_t i = 0;
         i < 2 && status == CTL_DONE && !latest->before_burst && starts[i]->index <= named; i++) {
        struct past past;
        status = past_read_at(h, starts[i]->index - 1, &past);
        if (status == CTL_DONE && S_ISDIR(past.entries->version.mode) &&
            changes_more(last, h, &past, taken_back)) {
            latest->before_burst = past.index;
            for (size_t k = 0; k < past.count; k++)
                latest->burst_lacks += past.entries[k].kind == PAST_MISSING;
            latest->burst_ms = last->time_ns > starts[i]->time_ns
                                   ? (last->time_ns - starts[i]->time_ns) / 1000000
                                   : 0;
        }
        past_free(&past);
    }
    return status;
}

/* ---- A clearing ---- */

enum {
    CLEARING_AGE_S = 24 * 3600, /* before the latest change */
    CLEARING_LINES = 20000,     /* that are searched for one */
};

struct deletion_run {
    struct deletion_run *later; /* the next one that is kept, which has deleted less */
    size_t deleted;
    uint64_t before;
    bool has_same_author;
    struct map files;
};

struct clearing_search {
    const struct step *latest;
    uint64_t through;          /* later steps are taken back anyway */
    uint64_t lines;            /* that were read */
    struct deletion_run *open; /* it may have begun earlier than `oldest`; or NULL */
    struct step oldest;
    struct deletion_run *largest;
};

static struct deletion_run *free_run(struct deletion_run *run)
{
    struct deletion_run *later = run->later;
    free_files(&run->files);
    memory_free(run);
    return later;
}

static void close_run(struct clearing_search *s, bool is_complete)
{
    if (s->open && is_complete && (!s->largest || s->open->deleted > s->largest->deleted)) {
        s->open->later = s->largest;
        s->largest = s->open;
    } else if (s->open) {
        free_run(s->open);
    }
    s->open = NULL;
}

/*
 * A service may write while rm is at work, so other changes end a run only if it has deleted their
 * file. In `rm a; echo 1 >b; rm b c`, the state before `rm a` would lack b.
 */
static bool ends_run(struct clearing_search *s, const struct step *step, const char *path)
{
    if (step->deletes)
        return !step_follows(&s->oldest, step, SAVE_MS);
    return !step_is_soon_after(&s->oldest, step, SAVE_MS) || find_file(&s->open->files, path);
}

static bool collect_runs(void *ctx, struct history_line *line)
{
    struct clearing_search *s = ctx;
    struct step step;
    if (step_is_unrecorded(line))
        return false;
    step_start(&step, &s->latest->file, line);
    const char *path = history_decode_path(line->path);
    step.deletes &=
        step.index <= s->through && !editor_file_is_swap(path) && !consul_is_session_path(path);
    if (s->open && ends_run(s, &step, path))
        close_run(s, true);
    if (!(s->open && step.deletes) &&
        (++s->lines > CLEARING_LINES ||
         s->latest->time_ns > step.time_ns + CLEARING_AGE_S * UINT64_C(1000000000))) {
        close_run(s, false);
        return false;
    }
    if (!step.deletes)
        return true;
    if (!s->open) {
        s->open = memory_zalloc(sizeof(*s->open));
        s->open->has_same_author = strcmp(step.author, s->latest->author) == 0;
        map_init(&s->open->files);
    }
    s->open->before = step.index - 1;
    s->open->deleted += !find_file(&s->open->files, path);
    add_file(&s->open->files, path, &step);
    s->oldest = step;
    return true;
}

/* `past` is the state before the run. */
static bool is_clearing(struct deletion_run *run, const struct past *past)
{
    for (const struct past_entry *e = past->entries + 1; e < past->entries + past->count; e++)
        if (e->kind != PAST_ABSENT && !find_file(&run->files, e->path) &&
            !editor_file_is_swap(e->path) && !consul_is_session_path(e->path))
            return false;
    return !past->gap_first && S_ISDIR(past->entries->version.mode);
}

static int examine_run(const struct history_path *h, struct deletion_run *run,
                       struct latest_clearing *clearing)
{
    struct past past;
    int status = past_read_at(h, run->before, &past);
    if (status == CTL_DONE && is_clearing(run, &past)) {
        *clearing = (struct latest_clearing){.deleted = run->deleted,
                                             .before = run->before,
                                             .has_same_author = run->has_same_author};
        for (size_t i = 0; i < past.count; i++)
            clearing->lacks += past.entries[i].kind == PAST_MISSING;
    }
    past_free(&past);
    return status;
}

/* The largest one, since a service also deletes files of its own, as when it exits. */
int related_find_clearing(const struct history_path *h, const struct step *last,
                          const struct past *taken_back, struct latest *latest)
{
    struct clearing_search s = {.latest = last,
                                .through = last->deletes ? taken_back->index : last->index - 1};
    int status = history_read_log(h, FIRST_LINES, collect_runs, &s);
    close_run(&s, true);
    for (struct deletion_run *run = s.largest; run; run = free_run(run))
        if (status == CTL_DONE && !latest->clearing.deleted)
            status = examine_run(h, run, &latest->clearing);
    return status;
}

/* ---- Saves that changed nothing ---- */

struct repeats {
    struct step oldest; /* after `before` */
    struct history_path file;
    uint64_t before; /* the latest index at which a file is known to have differed */
    struct map files;
    int status;
};

/* Asks once for each path. A rename within the directory counts under its new name. */
static bool skip_repeat(void *ctx, struct history_line *line)
{
    struct repeats *r = ctx;
    if (line->index <= r->before)
        return false;
    if (step_is_unrecorded(line)) {
        r->before = 0;
        return false;
    }
    if (consul_is_session_path(line->path))
        return true;
    step_start(&r->oldest, &r->file, line);
    const char *path = history_decode_path(line->path);
    if (editor_file_is_swap(path) || find_file(&r->files, path))
        return true;
    add_file(&r->files, path, &r->oldest);
    if (strcmp(line->kind, "moved_from") == 0 && line->other &&
        find_file(&r->files, history_decode_path(line->other)))
        return true;
    struct past own;
    snprintf(r->file.path, sizeof(r->file.path), "%s", path);
    r->status = past_read(&r->file, &own);
    if (own.index > r->before)
        r->before = own.index;
    past_free(&own);
    return r->status == CTL_DONE;
}

int related_skip_repeats(const struct history_path *h, struct latest *latest)
{
    struct repeats r = {.file = *h};
    *latest = (struct latest){0};
    map_init(&r.files);
    int status = history_read_log(h, FIRST_LINES, skip_repeat, &r);
    free_files(&r.files);
    if (status != CTL_DONE || r.status != CTL_DONE || !r.before)
        return status != CTL_DONE ? status : r.status;
    status = related_find_burst(h, &r.oldest, &(struct past){.index = r.before}, latest);
    if (!latest->before_burst)
        latest->before_burst = r.before;
    return status;
}
