/* SPDX-License-Identifier: MIT */
/*
 * latest.c - finds the latest change below a path in its log.
 *
 * The latest change is the newest step (step.h) that changed more than swap files. If that is of
 * one file, it is the file's whole save, which may span several steps. If it only deletes, it is
 * the whole run of such steps that one author made in quick succession.
 *
 * A rename is taken back with its source, or its content would vanish from the tree. The exception
 * is a temporary file, which a program creates and renames at once. That is a guess, so it errs
 * towards restoring one file too many, and undo names what it leaves out.
 *
 * related.h finds the earlier steps that may belong to the same mistake.
 */
#include "ctl/history/latest.h"

#include <inttypes.h>
#include <stdio.h>

#include "ctl/deploy/deploy_plan.h"
#include "ctl/history/related.h"
#include "ctl/history/step.h"
#include "ctl/paths.h"
#include "ctl/question.h"
#include "formats/consul_files.h"
#include "formats/editor_files.h"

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
        step_start(step, newest->of, line);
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
    step_start(&search->rename, search->of, line);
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
    step_start(&step, &search->rename.source, line);
    if (!step_follows(&search->rename, &step, search->temporary_ms) ||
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
    step_start(&step, &run->oldest.file, line);
    if (step.index < run->oldest.index) {
        run->is_cut =
            step_is_unrecorded(line) && step_is_soon_after(&run->oldest, &step, AT_ONCE_MS);
        if (!step.deletes || !step_follows(&run->oldest, &step, AT_ONCE_MS))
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

/* ---- The interface ---- */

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
        step_follows(step, earlier, SAVE_MS) &&
        editor_file_is_of(step->file.path, earlier->file.path))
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
        status = related_find_batches(h, step, past->index, latest);
    if (status == CTL_DONE && step->deletes)
        status = extend_to_run(h, step, latest, past);
    past->through = step->index; /* a later change was not meant */
    if (status == CTL_DONE && (!step->is_file || strcmp(step->file.path, h->path) != 0))
        status = related_find_clearing(h, step, past, latest);
    return status == CTL_DONE && is_of_one_path(step) ? related_find_burst(h, step, past, latest)
                                                      : status;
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
