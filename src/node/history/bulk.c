/* SPDX-License-Identifier: MIT */
#include "node/history/bulk.h"

#include <stdlib.h>

static const uint64_t pause_ns = UINT64_C(10000000000);

/* The content of one deleted file: a value, or what its record holds. */
struct content {
    uint64_t id;
    uint64_t bytes; /* that evicting it frees */
    bool is_value;
    char *path;
};

/* The contents at or below one path, which are adjacent once they are sorted. */
struct subtree {
    const struct content *first;
    size_t count;
    size_t path_bytes;
    uint64_t bytes;
};

static void free_contents(struct array *contents)
{
    for (size_t i = 0; i < contents->bytes / sizeof(struct content); i++)
        memory_free(((struct content *)contents->data)[i].path);
    array_free(contents);
}

static uint64_t data_bytes_of_run(sqlite3_stmt *s, int column)
{
    struct record r;
    uint64_t bytes = 0;
    const void *run = sqlite3_column_blob(s, column);
    struct bytes_reader in = bytes_reader(run ? run : "", (size_t)sqlite3_column_bytes(s, column));
    while (record_next(&in, &r))
        bytes += (uint64_t)r.head.before.data_bytes + r.head.after.data_bytes;
    return bytes;
}

/*
 * Collects the content of the burst that has over `least` bytes. Returns its whole size, or 0.
 * The index lacks the times, and going through it would read a page of the table for each item.
 */
static uint64_t find_burst(struct archive *a, uint64_t least, struct array *contents)
{
    uint64_t bytes = 0, last_ns = 0;
    sqlite3_stmt *s =
        archive_query(a,
                      "SELECT id, bytes, kind, last_ns, path, iif(kind=16, records, NULL)"
                      " FROM item NOT INDEXED WHERE kind & 48 ORDER BY id",
                      "");
    while (archive_step(a, s)) {
        if (archive_number(s, 3) > last_ns + pause_ns) {
            if (bytes > least)
                break;
            free_contents(contents);
            bytes = 0;
        }
        last_ns = archive_number(s, 3);
        bytes += archive_number(s, 1);
        if (!(archive_number(s, 2) & ITEM_DELETED))
            continue;
        const void *path = sqlite3_column_blob(s, 4);
        size_t path_bytes = (size_t)sqlite3_column_bytes(s, 4);
        bool is_value = archive_number(s, 2) & ITEM_VALUE;
        struct content content = {archive_number(s, 0),
                                  is_value ? archive_number(s, 1) : data_bytes_of_run(s, 5),
                                  is_value, memory_zalloc(path_bytes + 1)};
        if (path)
            memcpy(content.path, path, path_bytes);
        array_append(contents, &content, sizeof(content));
    }
    sqlite3_reset(s);
    return bytes > least ? bytes : 0;
}

static void evict(struct archive *a, const struct content *content)
{
    struct array run = {0}, stripped = {0};
    struct record r;
    if (content->is_value) {
        archive_remove(a, content->id);
    } else if (archive_get(a, content->id, &run)) {
        record_for_each (&r, &run) {
            r.head.before.data_bytes = r.head.after.data_bytes = 0;
            record_append(&stripped, &r);
        }
        archive_remove(a, content->id); /* SQLite merges no pages after a REPLACE */
        archive_put(a, ITEM_DELETION, stripped.data, stripped.bytes);
    }
    array_free(&run);
    array_free(&stripped);
}

/* A slash sorts before all other characters, so that a subtree is not interrupted. */
static int rank(char c)
{
    return c == '/' ? 1 : c ? (unsigned char)c + 1 : 0;
}

/* By path, and then the newest first. */
static int compare_contents(const void *left, const void *right)
{
    const struct content *a = left, *b = right;
    size_t at = 0;
    while (a->path[at] && a->path[at] == b->path[at])
        at++;
    int order = rank(a->path[at]) - rank(b->path[at]);
    return order ? order : (a->id < b->id) - (a->id > b->id);
}

/* The smallest first. Of equal ones the oldest, since the first get the smallest shares. */
static int compare_subtrees(const void *left, const void *right)
{
    const struct subtree *a = left, *b = right;
    if (a->bytes != b->bytes)
        return a->bytes < b->bytes ? -1 : 1;
    return (a->first->id > b->first->id) - (a->first->id < b->first->id);
}

/* One part for each entry of the directory, and one for each version of its own path. */
static size_t split(struct subtree tree, struct array *parts)
{
    struct subtree *part = NULL;
    for (const struct content *c = tree.first; c < tree.first + tree.count; c++) {
        const char *rest = c->path + tree.path_bytes;
        size_t path_bytes = tree.path_bytes + (*rest ? 1 + strcspn(rest + 1, "/") : 0);
        if (!part || !*rest || part->path_bytes != path_bytes ||
            memcmp(part->first->path + tree.path_bytes, rest, path_bytes - tree.path_bytes) != 0) {
            part = array_extend(parts, sizeof(*part));
            *part = (struct subtree){.first = c, .path_bytes = path_bytes};
        }
        part->count++;
        part->bytes += c->bytes;
    }
    size_t count = parts->bytes / sizeof(*part);
    if (count)
        qsort(parts->data, count, sizeof(*part), compare_subtrees);
    return count;
}

/* Returns how much of `share` it keeps. The length of a path limits the recursion. */
static uint64_t fit(struct archive *a, struct subtree tree, uint64_t share)
{
    if (tree.bytes <= share)
        return tree.bytes;
    if (tree.count == 1) {
        evict(a, tree.first);
        return 0;
    }
    struct array parts = {0};
    uint64_t kept = 0;
    size_t count = split(tree, &parts);
    for (size_t i = 0; i < count; i++)
        kept += fit(a, ((struct subtree *)parts.data)[i], (share - kept) / (count - i));
    array_free(&parts);
    return kept;
}

uint64_t bulk_trim(struct archive *a, uint64_t all, uint64_t wanted)
{
    struct array contents = {0};
    uint64_t bytes = find_burst(a, all / 2, &contents), freed = 0;
    if (bytes && contents.data) {
        struct subtree root = {.first = (const void *)contents.data,
                               .count = contents.bytes / sizeof(struct content)};
        for (size_t i = 0; i < root.count; i++)
            root.bytes += root.first[i].bytes;
        uint64_t beyond_others = 2 * bytes - all;
        wanted = wanted < beyond_others ? wanted : beyond_others;
        qsort(contents.data, root.count, sizeof(struct content), compare_contents);
        freed = root.bytes - fit(a, root, root.bytes > wanted ? root.bytes - wanted : 0);
    }
    free_contents(&contents);
    return freed;
}
