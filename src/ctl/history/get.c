/* SPDX-License-Identifier: MIT */
/* get.c - get with --at or --backup. It prints what get does of the present (keys/results.h). */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/number.h"
#include "ctl/history/view.h"
#include "ctl/keys/large_values.h"
#include "ctl/keys/results.h"
#include "ctl/paths.h"
#include "formats/snapshot_files.h"

/* ---- Selecting ---- */

static int select_prefix(const struct ctl *ctl, struct view *view)
{
    char dir[CTL_PATH_BYTES], none[] = "";
    const char *given = ctl->args[0], *last = basename(given);
    const bool names_directory = !*last || strcmp(last, ".") == 0;
    int status = view_resolve(ctl, given, dir);
    if (status != CTL_DONE)
        return status;
    char *name = names_directory || !*dir ? none : strrchr(dir, '/') + 1;
    if (name != none)
        name[-1] = '\0';
    status = view_open(view, ctl, ctl->at, ctl->backup, dir);
    if (status == CTL_DONE)
        status = view_select(
            view, &(struct view_query){
                      .path = dir, .depth = VIEW_TREE, .prefix = name, .wants_values = true});
    if (status == CTL_DONE && S_ISLNK(view->entries->version.mode))
        return ctl_fail(CTL_FAILED, "get: %s: symbolic links are not followed", paths_shown(dir));
    if (status == CTL_DONE && view->entries->kind == PAST_PRESENT)
        view->entries->kind = PAST_ABSENT; /* the directory itself is no match */
    return status;
}

/* A backup is checked whole each time that it is opened, so one reader has to serve all keys. */
static int select_keys(const struct ctl *ctl, struct view *view)
{
    struct array paths = {};
    char top[CTL_PATH_BYTES] = "", path[CTL_PATH_BYTES];
    int status = CTL_DONE;
    for (int i = 0; status == CTL_DONE && i < ctl->arg_count; i++) {
        status = view_resolve(ctl, ctl->args[i], path);
        if (status != CTL_DONE)
            break;
        array_append(&paths, path, strlen(path) + 1);
        if (i == 0)
            memcpy(top, path, paths.bytes);
        while (!mounts_is_beneath(path, top))
            *strrchr(top, '/') = '\0';
    }
    if (status == CTL_DONE)
        status = view_open(view, ctl, ctl->at, ctl->backup, top);
    for (size_t at = 0; status == CTL_DONE && at < paths.bytes; at += strlen(paths.data + at) + 1)
        status =
            view_select(view, &(struct view_query){.path = paths.data + at, .wants_values = true});
    array_free(&paths);
    for (size_t i = 0; status == CTL_DONE && i < view->count; i++) {
        const uint32_t mode = view->entries[i].version.mode;
        if (mode && !S_ISREG(mode))
            status = ctl_fail(CTL_FAILED, "get: %s: %s", paths_shown(view->entries[i].path),
                              S_ISDIR(mode)   ? strerror(EISDIR)
                              : S_ISLNK(mode) ? "symbolic links are not followed"
                                              : "not a regular file");
    }
    return status;
}

/* ---- Printing ---- */

/* Without a cluster there is no other way to a large file, so this has no limit. */
static int stream_file(struct view *view, const struct past_entry *entry)
{
    static char piece[EXPORT_READ_BYTES];
    int status = CTL_DONE;
    for (uint64_t done = 0; status == CTL_DONE && done < entry->version.bytes && !ferror(stdout);
         done += sizeof(piece)) {
        const size_t bytes = min_of(entry->version.bytes - done, sizeof(piece));
        status = view_read(view, entry, done, piece, bytes);
        if (status == CTL_DONE)
            fwrite(piece, 1, bytes, stdout);
    }
    return status;
}

/* Adds a txn_result for each key that is known. *is_whole: there is no other. */
static int load_files(struct view *view, struct array *files, bool *is_whole)
{
    uint64_t bytes = 0;
    for (struct past_entry *e = view->entries; e < view->entries + view->count; e++) {
        const bool is_file = e->kind == PAST_PRESENT && S_ISREG(e->version.mode);
        if (view->ctl->prefix && !is_file && e->kind != PAST_MISSING)
            continue;
        if (is_file && !e->missing)
            bytes += min_of(e->version.bytes, LARGE_VALUES_BYTES + 1);
        if (bytes > LARGE_VALUES_BYTES)
            return ctl_fail(CTL_FAILED, "get: the values exceed 64 MiB; %s",
                            view->backup ? "get a large one alone, and without -o json"
                                         : "get fewer at once");
        const int status = view_load(view, e);
        if (status != CTL_DONE)
            return status;
        if (e->kind == PAST_MISSING) {
            view_report_missing(view, e);
            *is_whole = false;
            continue;
        }
        const struct txn_result file = {.path = e->path + 1,
                                        .data = is_file ? e->version.data : nullptr,
                                        .bytes = e->version.bytes};
        array_append(files, &file, sizeof(file));
    }
    return CTL_DONE;
}

/* Values without their keys are told apart by their order, so none may be left out. */
static int print_files(struct view *view)
{
    const struct ctl *ctl = view->ctl;
    struct array files = {};
    bool is_whole = true;
    const int status = load_files(view, &files, &is_whole);
    const struct txn_result *all = (void *)files.data;
    const size_t count = files.bytes / sizeof(*all);
    if (status == CTL_DONE && (is_whole || ctl->prefix)) {
        if (ctl->json)
            results_print_files_json(view->has_index ? &view->index : nullptr, all, count);
        else if (ctl->prefix)
            results_print_files(all, count);
        for (size_t i = 0; !ctl->json && !ctl->prefix && i < count; i++)
            is_whole &= results_print_value(&all[i], count > 1);
    }
    array_free(&files);
    return status == CTL_DONE && !is_whole ? CTL_FAILED : status;
}

int ctl_get(const struct ctl *ctl)
{
    struct view view = VIEW_CLOSED;
    if (ctl->prefix && ctl->arg_count != 1)
        return ctl_fail(CTL_USAGE, "get: --prefix takes one prefix");
    if (!ctl->at && !ctl->backup)
        return ctl_get_present(ctl);
    int status = ctl->prefix ? select_prefix(ctl, &view) : select_keys(ctl, &view);
    if (status == CTL_DONE) {
        const bool streams = ctl->backup && !ctl->json && !ctl->prefix && view.count == 1 &&
                             view.entries->version.bytes > EXPORT_READ_BYTES;
        status = streams ? stream_file(&view, view.entries) : print_files(&view);
    }
    view_close(&view);
    return status;
}
