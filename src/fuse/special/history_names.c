/* SPDX-License-Identifier: MIT */
/* history_names.c - the names beneath .raft/history, their node IDs and their attributes. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/thread.h"
#include "fuse/special/history_files.h"
#include "fuse/special/layer.h"

enum { SLOTS = 1024, LOG_LINES = 10000, MOST_LOG_LINES = 100000 };

static bool skip(const char **text, const char *word)
{
    size_t bytes = strlen(word);
    bool matches = strncmp(*text, word, bytes) == 0;
    *text += matches ? bytes : 0;
    return matches;
}

static bool take_number(const char **text, uint64_t *number)
{
    char *end;
    if (!isdigit((unsigned char)**text))
        return false;
    errno = 0;
    *number = strtoull(*text, &end, 10);
    *text = end;
    return errno == 0 && *number <= INT64_MAX;
}

static bool take_when(const char **text, struct history_query *query)
{
    query->when = skip(text, "previous")    ? HISTORY_PREVIOUS
                  : skip(text, "different") ? HISTORY_DIFFERENT
                  : skip(text, "ns")        ? HISTORY_AT_TIME
                                            : HISTORY_AT_INDEX;
    return query->when == HISTORY_PREVIOUS || query->when == HISTORY_DIFFERENT ||
           take_number(text, query->when == HISTORY_AT_TIME ? &query->time_ns : &query->index);
}

static bool take_range(const char **text, struct history_query *query)
{
    query->lines = LOG_LINES;
    query->index = INT64_MAX;
    if (skip(text, ".") && !take_number(text, &query->lines))
        return false;
    if (query->lines > MOST_LOG_LINES)
        query->lines = MOST_LOG_LINES;
    return query->lines > 0 && (!skip(text, ".") || take_number(text, &query->index));
}

bool history_name_parse(const char *file, struct history_query *query)
{
    bool valid = true;
    if (skip(&file, "log")) {
        query->kind = HISTORY_LOG;
        valid = take_range(&file, query);
    } else if (skip(&file, "value.")) {
        query->kind = HISTORY_VALUE;
        valid = take_number(&file, &query->run) && skip(&file, ".") &&
                take_number(&file, &query->ino) && skip(&file, ".") &&
                take_number(&file, &query->revision);
    } else if (skip(&file, "forget")) {
        query->kind = HISTORY_FORGET;
        query->only_values = skip(&file, ".values");
    } else {
        query->with_data = skip(&file, "contents.");
        query->kind =
            query->with_data || skip(&file, "changes.") ? HISTORY_CHANGES : HISTORY_VERSION;
        valid = take_when(&file, query);
    }
    return valid && *file == '\0';
}

struct history_name *history_name_find(const struct mount *m, uint64_t nodeid)
{
    debug_assert_thread("loop");
    struct history_name *name =
        m->special->history_names ? m->special->history_names[nodeid % SLOTS] : NULL;
    return name && name->nodeid == nodeid ? name : NULL;
}

/* Whether the nodeid stands for another name. */
static bool is_in_use(const struct mount *m, const struct history_name *name)
{
    const struct history_name *other = history_name_find(m, name->nodeid);
    return other && (strcmp(other->path, name->path) != 0 || strcmp(other->file, name->file) != 0);
}

static uint64_t remember(struct mount *m, const char *path, const char *file, uint64_t flags)
{
    size_t path_bytes = strlen(path) + 1, file_bytes = strlen(file) + 1;
    struct history_name *name = memory_zalloc(sizeof(*name) + path_bytes + file_bytes);
    memcpy(name->path, path, path_bytes);
    name->file = memcpy(name->path + path_bytes, file, file_bytes);
    uint64_t hash = XXH3_64bits(name->path, path_bytes + file_bytes);
    do
        name->nodeid = HISTORY_FILES_ROOT | flags | (hash++ & (HISTORY_FILES_WRITABLE - 1));
    while (is_in_use(m, name));
    if (!m->special->history_names)
        m->special->history_names = memory_zalloc(SLOTS * sizeof(struct history_name *));
    memory_free(m->special->history_names[name->nodeid % SLOTS]);
    m->special->history_names[name->nodeid % SLOTS] = name;
    return name->nodeid;
}

int history_files_lookup(struct mount *m, uint64_t parent, const char *name, uint64_t *nodeid)
{
    struct history_query query = {0};
    const struct history_name *dir = history_name_find(m, parent);
    if (!dir && parent != HISTORY_FILES_ROOT)
        return -ESTALE;
    const char *above = dir ? dir->path : "";
    if (name[0] == '@' && name[1] != '@') {
        if (!history_name_parse(name + 1, &query))
            return -ENOENT;
        *nodeid = remember(m, above, name + 1,
                           HISTORY_FILES_FILE |
                               (query.kind == HISTORY_FORGET ? HISTORY_FILES_WRITABLE : 0));
        return 0;
    }
    if (snprintf(query.path, sizeof(query.path), "%s/%s", above, name + (name[0] == '@')) >=
        PATH_MAX)
        return -ENAMETOOLONG;
    *nodeid = remember(m, query.path, "", 0);
    return 0;
}

void history_files_stat(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    const struct history_name *name = history_name_find(m, nodeid);
    if (!(nodeid & HISTORY_FILES_FILE)) {
        stat->st_mode = S_IFDIR | 0700;
        stat->st_nlink = 2;
        stat->st_size = 0;
        return;
    }
    stat->st_mode = S_IFREG | (nodeid & HISTORY_FILES_WRITABLE ? 0600 : 0400);
    if (name && name->text_bytes > (size_t)stat->st_size)
        stat->st_size = (off_t)name->text_bytes - 1;
    stat->st_blocks = stat->st_size / 512 + 1; /* or cp(1) would look for holes */
}

void history_files_free(struct mount *m)
{
    for (int i = 0; m->special->history_names && i < SLOTS; i++)
        memory_free(m->special->history_names[i]);
    memory_free(m->special->history_names);
}
