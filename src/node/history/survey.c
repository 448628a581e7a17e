/* SPDX-License-Identifier: MIT */
#include "node/history/survey.h"

#include <stdlib.h>

/* The items of one path, which are adjacent in the index. */
struct group {
    struct survey *survey;
    uint64_t busy_bytes;
    struct array path;
    uint64_t bytes;
    uint64_t items;
};

static void end_group(struct group *group)
{
    if (group->items > 2 && group->bytes > group->busy_bytes) {
        array_append(&group->path, "", 1);
        const struct busy_path busy = {memory_strdup(group->path.data), group->bytes};
        array_append(&group->survey->busy, &busy, sizeof(busy));
    }
    group->path.bytes = group->bytes = group->items = 0;
}

static int compare_busy(const void *left, const void *right)
{
    const struct busy_path *a = left, *b = right;
    return a->bytes != b->bytes ? (a->bytes < b->bytes ? 1 : -1) : strcmp(a->path, b->path);
}

static void add_item(void *ctx, sqlite3_value **columns)
{
    struct group *group = ctx;
    struct survey *survey = group->survey;
    const void *path = sqlite3_value_blob(columns[0]);
    size_t path_bytes = (size_t)sqlite3_value_bytes(columns[0]);
    uint64_t kind = (uint64_t)sqlite3_value_int64(columns[1]);
    uint64_t bytes = (uint64_t)sqlite3_value_int64(columns[2]);
    survey->bytes += bytes;
    if (kind & ITEM_TRANSIENT)
        *(kind & ITEM_RENAMED ? &survey->renamed_bytes : &survey->brief_bytes) += bytes;
    survey->deleted_bytes += kind & ITEM_DELETED ? bytes : 0;
    survey->deletion_bytes += kind & ITEM_DELETION ? bytes : 0;
    if (kind & (ITEM_TRANSIENT | ITEM_SUBTREE))
        return;
    if (path_bytes != group->path.bytes ||
        (path_bytes && memcmp(path, group->path.data, path_bytes) != 0)) {
        end_group(group);
        array_append(&group->path, path, path_bytes);
    }
    group->bytes += bytes;
    group->items++;
}

struct survey survey_take(struct archive *a, uint64_t busy_bytes)
{
    struct survey survey = {0};
    struct group group = {.survey = &survey, .busy_bytes = busy_bytes};
    archive_visit(
        a, "SELECT 1 FROM item INDEXED BY by_path WHERE visit(?, path, kind, bytes) ORDER BY path",
        add_item, &group);
    end_group(&group);
    array_free(&group.path);
    if (survey.busy.bytes)
        qsort(survey.busy.data, survey.busy.bytes / sizeof(struct busy_path),
              sizeof(struct busy_path), compare_busy);
    return survey;
}

void survey_free(struct survey *survey)
{
    for (size_t i = 0; i < survey->busy.bytes / sizeof(struct busy_path); i++)
        memory_free(((struct busy_path *)survey->busy.data)[i].path);
    array_free(&survey->busy);
}
