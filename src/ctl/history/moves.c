/* SPDX-License-Identifier: MIT */
#include "ctl/history/moves.h"

#include <stdlib.h>

#include "ctl/deploy/deploy_plan.h"
#include "ctl/history/step.h"
#include "ctl/paths.h"
#include "formats/consul_files.h"

/* A line of the log, and the earlier state of its path. */
struct change {
    const char *path;
    const char *source; /* of a rename to it; else NULL */
    bool covers_tree;   /* it concerns all below its path too */
    bool is_alone;      /* no other change is at, above or below its path */
    struct past_entry *entry;
};

struct search {
    struct past *past;
    struct array changes;
};

static const char *keep_path(struct past *past, char *field)
{
    return past_own(past, memory_strdup(history_decode_path(field)));
}

/* Names that sync and raftfs-http use on the way, and that undo never brings back. */
static bool is_internal(const char *path)
{
    return deploy_is_staging(path) || consul_is_moving(path) || consul_is_session_path(path);
}

static bool add_change(void *ctx, struct history_line *line)
{
    struct search *s = ctx;
    if (line->index <= s->past->index)
        return false;
    const bool renames =
        line->other && strcmp(line->kind, "moved_to") == 0 && !is_internal(line->other);
    const struct change change = {.path = keep_path(s->past, line->path),
                                  .source = renames ? keep_path(s->past, line->other) : nullptr,
                                  .covers_tree = line->other || history_line_is_lack(line)};
    array_append(&s->changes, &change, sizeof(change));
    return true;
}

static int compare_changes(const void *a, const void *b)
{
    return paths_compare(((const struct change *)a)->path, ((const struct change *)b)->path);
}

static struct change *find(struct change *changes, size_t count, const char *path)
{
    return bsearch(&(struct change){.path = path}, changes, count, sizeof(*changes),
                   compare_changes);
}

static void find_lone_changes(struct change *changes, size_t count)
{
    const char *covered = nullptr;
    qsort(changes, count, sizeof(*changes), compare_changes);
    for (size_t i = 0; i < count; i++) {
        struct change *c = &changes[i];
        if (covered && mounts_is_beneath(c->path, covered))
            continue;
        covered = c->covers_tree ? c->path : nullptr;
        c->is_alone = (i == 0 || strcmp(c[-1].path, c->path) != 0) &&
                      (i + 1 == count || !mounts_is_beneath(c[1].path, c->path));
    }
}

static void mark_ends(struct past *past, struct change *changes, size_t count)
{
    for (size_t i = 0; i < past->count; i++) {
        struct change *change = find(changes, count, past->entries[i].path);
        if (change && change->is_alone)
            change->entry = &past->entries[i];
    }
    for (const struct change *to = changes; to < changes + count; to++) {
        const struct change *from = to->source ? find(changes, count, to->source) : nullptr;
        if (from && from->entry && from->entry->version.mode && to->entry &&
            to->entry->kind == PAST_ABSENT) {
            from->entry->moved_to = to->entry->path;
            to->entry->moved_from = from->entry->path;
        }
    }
}

int moves_mark(const struct history_path *h, struct past *past, size_t *lines)
{
    struct search s = {.past = past};
    if (past->gap_first || past->count < 2)
        return CTL_DONE;
    const int status = history_read_log(h, FIRST_LINES, add_change, &s);
    struct change *changes = (void *)s.changes.data;
    const size_t count = s.changes.bytes / sizeof(*changes);
    if (status == CTL_DONE && count) {
        find_lone_changes(changes, count);
        mark_ends(past, changes, count);
    }
    *lines = count;
    array_free(&s.changes);
    return status;
}
