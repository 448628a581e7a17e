/* SPDX-License-Identifier: MIT */
/*
 * latest.c - finds the latest change below a path in its log.
 *
 * A step is one index. The latest change is the newest step that changed more than swap files. If
 * that is of one file, it is the file's whole save, which may span several steps. If it only
 * deletes, it is the whole run of such steps that one author made in quick succession.
 *
 * A rename is taken back with its source, or its content would vanish from the tree. The exception
 * is a temporary file, which a program creates and renames at once. That is a guess, so it errs
 * towards restoring one file too many, and undo names what it leaves out.
 *
 * Nothing in the log marks the batches of one sync. They are steps of one author in quick
 * succession that change no file twice, rename only staged files, and are too much for one
 * transaction. That is a guess too, so it only makes undo name the index before them. So
 * does a burst: any steps of one author without a pause, as by chmod -R, rsync or git.
 *
 * And so does a clearing: an earlier run of deletions, after which only new paths have changed.
 * That is how rm -rf looks once a service has written its pid file into the directory again.
 */
#include "ctl/history/latest.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/stretch.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/history/moment.h"
#include "ctl/paths.h"
#include "ctl/question.h"
#include "formats/consul_files.h"
#include "formats/editor_files.h"

enum { FIRST_LINES = 16, AUTHOR_BYTES = 96 };
enum {
    SAVE_MS = 10000,   /* between the steps of one save */
    AT_ONCE_MS = 1000, /* too soon for a person's next command */
};

struct step {
    uint64_t index;
    uint64_t time_ns;
    size_t lines;
    size_t swap_lines; /* of editors' swap files */
    bool is_file;      /* of its newest line, as are the rest */
    bool deletes;
    char author[AUTHOR_BYTES];
    struct history_path file;
    struct history_path source; /* of a rename to `file`; else its path is "" */
};

static void start_step(struct step *step, const struct history_path *h, struct history_line *line)
{
    struct moment moment;
    *step = (struct step){.index = line->index, .file = *h, .source = *h};
    step->time_ns = moment_parse(line->time, clock_real_ns(), &moment) ? 0 : moment.number;
    step->is_file = line->path[strlen(line->path) - 1] != '/' && strcmp(line->kind, "forget") != 0;
    snprintf(step->author, sizeof(step->author), "%s %s", line->node, line->user);
    bool is_renamed = line->other && strcmp(line->kind, "moved_to") == 0;
    snprintf(step->source.path, sizeof(step->source.path), "%s",
             is_renamed ? history_decode_path(line->other) : "");
    step->deletes = strcmp(line->kind, "delete") == 0 ||
                    consul_replaces_directory(step->source.path, line->path);
}

static bool is_soon_after(const struct step *later, const struct step *earlier, uint64_t ms)
{
    return later->time_ns < earlier->time_ns + stretched(ms) * 1000000;
}

static bool follows(const struct step *later, const struct step *earlier, uint64_t ms)
{
    return strcmp(later->author, earlier->author) == 0 && is_soon_after(later, earlier, ms);
}

static bool is_of_one_path(const struct step *step)
{
    return step->lines == 1 || (step->lines == 2 && step->source.path[0]);
}

static bool is_of_one_file(const struct step *step)
{
    return step->is_file && is_of_one_path(step);
}

static const char *name_of(const struct history_path *h)
{
    return strrchr(h->path, '/') + 1;
}

/* ---- The newest steps ---- */

/* The two newest that changed more than swap files. */
struct newest {
    const struct history_path *of;
    struct step steps[2];
    size_t at;
};

/* A gap after it is found when the state before it is read. */
static bool find_newest(void *ctx, struct history_line *line)
{
    struct newest *newest = ctx;
    struct step *step = &newest->steps[newest->at];
    if (strcmp(line->kind, "gap") == 0 || consul_is_session_path(line->path))
        return true;
    if (line->index != step->index) {
        if (step->lines > step->swap_lines) {
            if (newest->at == 1 || !step->deletes)
                return false;
            step = &newest->steps[++newest->at];
        }
        start_step(step, newest->of, line);
    }
    const char *changed = history_decode_path(line->path);
    if (step->lines++ == 0)
        snprintf(step->file.path, sizeof(step->file.path), "%s", changed);
    step->swap_lines += editor_file_is_swap(changed) && strcmp(changed, newest->of->path) != 0;
    return true;
}

/* ---- Renames ---- */

struct rename_search {
    const struct history_path *of;
    uint64_t after; /* an index */
    struct step rename;
    uint64_t source_index; /* of the source's last change before it */
    uint64_t temporary_ms;
    bool source_is_new;
    bool source_is_reused; /* its name, after the rename */
};

static bool find_rename(void *ctx, struct history_line *line)
{
    struct rename_search *search = ctx;
    if (line->index <= search->after)
        return false;
    start_step(&search->rename, search->of, line);
    return !search->rename.source.path[0];
}

static bool examine_source(void *ctx, struct history_line *line)
{
    struct rename_search *search = ctx;
    struct step step;
    search->source_is_reused |= line->index > search->rename.index;
    if (line->index >= search->rename.index)
        return true;
    if (!search->source_index)
        search->source_index = line->index;
    start_step(&step, &search->rename.source, line);
    if (!follows(&search->rename, &step, search->temporary_ms) ||
        strncmp(line->kind, "moved", 5) == 0)
        return false;
    search->source_is_new = strcmp(line->kind, "create") == 0;
    return !search->source_is_new;
}

static void note_source(struct latest *latest, const struct history_path *h,
                        const struct history_path *source, bool is_temporary)
{
    if (!source->path[0] || deploy_is_staging(source->path) || consul_is_moving(source->path))
        return;
    if (is_temporary)
        latest->source_is = SOURCE_TEMPORARY;
    else if (h->path[0] && !mounts_is_beneath(source->path, h->path))
        latest->source_is = SOURCE_OUTSIDE;
    snprintf(latest->source, sizeof(latest->source), "%s", source->path);
}

/* One file's save may span several indexes, and other files' changes between them stay. */
static int read_before_save(const struct history_path *h, const struct step *last,
                            struct latest *latest, struct past *past)
{
    const struct history_path *file = &last->file;
    struct past own;
    /* In a directory, the unchanged last file of a copy must not go back to an older value. */
    int status =
        strcmp(file->path, h->path) == 0 ? past_read(file, &own) : past_read_previous(file, &own);
    struct rename_search search = {.of = file, .after = own.index};
    const struct history_path *source = &search.rename.source;
    bool replaces = status == CTL_DONE && own.entries->kind != PAST_ABSENT;
    past_free(&own);
    if (status == CTL_DONE)
        status = history_read_log(file, FIRST_LINES, find_rename, &search);
    if (status == CTL_DONE && source->path[0]) {
        /* People do not hide their drafts, but rsync and its like do. */
        search.temporary_ms =
            name_of(source)[0] == '.' && name_of(file)[0] != '.' ? SAVE_MS : AT_ONCE_MS;
        status = history_read_log(source, FIRST_LINES, examine_source, &search);
    }
    if (status != CTL_DONE)
        return status;
    bool is_temporary =
        search.source_is_new && (replaces || strstr(name_of(source), name_of(file)));
    bool keeps_source = source->path[0] && !is_temporary;
    uint64_t index = search.after;
    if (keeps_source && search.source_is_reused && last->index > search.rename.index) {
        index = last->index - 1; /* the rename stays, or another file would be overwritten */
        keeps_source = false;
    } else {
        if (keeps_source && search.source_index > index)
            index = search.rename.index - 1; /* the source has changed since the save began */
        note_source(latest, h, source, is_temporary);
    }
    status = past_read_at(h, index, past);
    size_t kept = 0;
    for (size_t i = 0; status == CTL_DONE && i < past->count; i++)
        if (i == 0 || mounts_is_beneath(file->path, past->entries[i].path) ||
            (keeps_source && mounts_is_beneath(source->path, past->entries[i].path)))
            past->entries[kept++] = past->entries[i];
    past->count = kept;
    return status;
}

/* ---- A run of deletions, as by rm -r ---- */

struct deletions {
    struct step oldest; /* it may still turn out to do more than delete */
    uint64_t steps;     /* the later ones, as for the rest */
    uint64_t lines;
    uint64_t before;
    bool is_cut;
};

static bool is_unrecorded(const struct history_line *line)
{
    return strcmp(line->kind, "gap") == 0 || strcmp(line->kind, "dropped") == 0;
}

static void accept_deletion(struct deletions *run)
{
    if (run->oldest.lines == 0)
        return;
    run->steps++;
    run->lines += run->oldest.lines;
    run->before = run->oldest.index - 1;
}

static bool count_deletion(void *ctx, struct history_line *line)
{
    struct deletions *run = ctx;
    struct step step;
    if (line->index > run->oldest.index)
        return true;
    start_step(&step, &run->oldest.file, line);
    if (step.index < run->oldest.index) {
        run->is_cut = is_unrecorded(line) && is_soon_after(&run->oldest, &step, AT_ONCE_MS);
        if (!step.deletes || !follows(&run->oldest, &step, AT_ONCE_MS))
            return false;
        accept_deletion(run);
        run->oldest = step;
    }
    bool belongs = step.deletes || consul_is_moving(line->path) ||
                   (line->other && consul_is_moving(line->other));
    run->oldest.lines = belongs ? run->oldest.lines + 1 : 0;
    return belongs;
}

static int extend_to_run(const struct history_path *h, const struct step *last,
                         struct latest *latest, struct past *past)
{
    struct deletions run = {.oldest = *last};
    run.oldest.lines = 0;
    int status = history_read_log(h, FIRST_LINES, count_deletion, &run);
    accept_deletion(&run);
    latest->is_cut = run.is_cut;
    if (status != CTL_DONE || run.steps < 2 || (latest->batches && run.lines > run.steps))
        return status;
    latest->batches = 0;
    past_free(past);
    return past_read_at(h, run.before, past);
}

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
    start_step(&step, &b->oldest.file, line);
    if (step.index < b->oldest.index) {
        if (!is_soon_after(&b->oldest, &step, b->pause_ms) || strcmp(line->kind, "gap") == 0)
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

static int find_batches(const struct history_path *h, const struct step *last, uint64_t taken_back,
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
    start_step(&step, &b->oldest.file, line);
    uint64_t pause_ms = step.deletes && b->oldest.deletes ? SAVE_MS : AT_ONCE_MS;
    if (is_unrecorded(line) || !is_soon_after(&b->oldest, &step, pause_ms))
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
static int find_burst(const struct history_path *h, const struct step *last,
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
        return !follows(&s->oldest, step, SAVE_MS);
    return !is_soon_after(&s->oldest, step, SAVE_MS) || find_file(&s->open->files, path);
}

static bool collect_runs(void *ctx, struct history_line *line)
{
    struct clearing_search *s = ctx;
    struct step step;
    if (is_unrecorded(line))
        return false;
    start_step(&step, &s->latest->file, line);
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
static int find_clearing(const struct history_path *h, const struct step *last,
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
    if (is_unrecorded(line)) {
        r->before = 0;
        return false;
    }
    if (consul_is_session_path(line->path))
        return true;
    start_step(&r->oldest, &r->file, line);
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

/* ---- The interface ---- */

int latest_skip_repeats(const struct history_path *h, struct latest *latest)
{
    struct repeats r = {.file = *h};
    *latest = (struct latest){0};
    map_init(&r.files);
    int status = history_read_log(h, FIRST_LINES, skip_repeat, &r);
    free_files(&r.files);
    if (status != CTL_DONE || r.status != CTL_DONE || !r.before)
        return status != CTL_DONE ? status : r.status;
    status = find_burst(h, &r.oldest, &(struct past){.index = r.before}, latest);
    if (!latest->before_burst)
        latest->before_burst = r.before;
    return status;
}

static bool is_inner_rename(const struct history_path *h, const struct step *step)
{
    return step->lines == 2 && step->source.path[0] &&
           (!h->path[0] || (mounts_is_beneath(step->source.path, h->path) &&
                            mounts_is_beneath(step->file.path, h->path)));
}

int latest_read(const struct history_path *h, struct latest *latest, struct past *past)
{
    struct newest newest = {.of = h};
    const struct step *step = &newest.steps[0], *earlier = &newest.steps[1];
    *latest = (struct latest){0};
    *past = (struct past){0};
    int status = history_read_log(h, FIRST_LINES, find_newest, &newest);
    if (status != CTL_DONE)
        return status;
    if (step->lines == step->swap_lines)
        return history_report_unrecorded(h, CTL_FAILED);
    /* An editor ends a save by deleting its backup. */
    if (is_of_one_file(step) && is_of_one_file(earlier) && !earlier->deletes &&
        follows(step, earlier, SAVE_MS) && editor_file_is_of(step->file.path, earlier->file.path))
        step = earlier;
    if (is_of_one_file(step)) {
        status = read_before_save(h, step, latest, past);
    } else {
        note_source(latest, h, &step->source, false);
        status = past_read_at(h, step->index - 1, past);
    }
    if (status == CTL_DONE && is_inner_rename(h, step) && past->index == step->index - 1 &&
        latest->source_is == SOURCE_RESTORED && latest->source[0])
        snprintf(latest->target, sizeof(latest->target), "%s", step->file.path);
    if (status == CTL_DONE)
        status = find_batches(h, step, past->index, latest);
    if (status == CTL_DONE && step->deletes)
        status = extend_to_run(h, step, latest, past);
    past->through = step->index; /* a later change was not meant */
    if (status == CTL_DONE && (!step->is_file || strcmp(step->file.path, h->path) != 0))
        status = find_clearing(h, step, past, latest);
    return status == CTL_DONE && is_of_one_path(step) ? find_burst(h, step, past, latest) : status;
}

int latest_confirm(const struct history_path *h, const struct latest *latest)
{
    if (latest->is_cut)
        ctl_fail(CTL_DONE, "undo: this node's history lacks the changes just before these "
                           "deletions; if more was deleted, use --to on another member");
    if (latest->batches)
        ctl_fail(CTL_DONE,
                 "undo: --last takes back only the last of %" PRIu64
                 " steps in a row, which may be "
                 "the batches of one sync; for all of them, give --to %" PRIu64 " --delete",
                 latest->batches, latest->before_batches);
    const char *source = paths_shown(latest->source);
    if (latest->source_is == SOURCE_TEMPORARY)
        ctl_fail(CTL_DONE,
                 "undo: %s counts as the temporary file of a save, and is not restored; "
                 "undo that path to get it back",
                 source);
    if (latest->source_is != SOURCE_OUTSIDE)
        return CTL_DONE;
    return question_confirm(h->ctl,
                            "undo removes what was moved here from %s, and does not put it back "
                            "there; --last on a directory above both does",
                            source);
}
