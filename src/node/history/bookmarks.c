/* SPDX-License-Identifier: MIT */
#include "node/history/bookmarks.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/number.h"

static int compare_runs(const void *left, const void *right)
{
    const struct marked_run *a = left, *b = right;
    return (a->next_line < b->next_line) - (a->next_line > b->next_line);
}

void bookmarks_add(struct bookmarks *all, const char *path, uint64_t index,
                   const struct bookmark *used, const struct array *seen, uint64_t next_id)
{
    struct bookmark mark = {.path = memory_strdup(path),
                            .index = index,
                            .from_id = used->path ? used->from_id : next_id,
                            .below_id = next_id};
    const struct marked_run *runs = (const void *)seen->data;
    for (size_t i = 0; i < seen->bytes / sizeof(*runs); i++)
        if (runs[i].last_index > index)
            mark.from_id = min_of(mark.from_id, runs[i].id);
    for (size_t i = 0; i < seen->bytes / sizeof(*runs); i++)
        if (runs[i].id >= mark.from_id && runs[i].oldest_line <= index)
            array_append(&mark.runs, &runs[i], sizeof(*runs));
    if (mark.runs.bytes)
        qsort(mark.runs.data, mark.runs.bytes / sizeof(*runs), sizeof(*runs), compare_runs);
    bookmark_free(&all->slots[BOOKMARKS - 1]);
    memmove(all->slots + 1, all->slots, (BOOKMARKS - 1) * sizeof(mark));
    all->slots[0] = mark;
}

struct bookmark bookmarks_take(struct bookmarks *all, const char *path, uint64_t index)
{
    for (size_t i = 0; i < BOOKMARKS; i++) {
        struct bookmark mark = all->slots[i];
        if (!mark.path || mark.index != index || strcmp(mark.path, path) != 0)
            continue;
        memmove(all->slots + i, all->slots + i + 1, (BOOKMARKS - 1 - i) * sizeof(mark));
        all->slots[BOOKMARKS - 1] = (struct bookmark){0};
        return mark;
    }
    return (struct bookmark){0};
}

void bookmark_free(struct bookmark *mark)
{
    memory_free(mark->path);
    array_free(&mark->runs);
    *mark = (struct bookmark){0};
}

void bookmarks_clear(struct bookmarks *all)
{
    for (size_t i = 0; i < BOOKMARKS; i++)
        bookmark_free(&all->slots[i]);
}
