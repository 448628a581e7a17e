/* SPDX-License-Identifier: MIT */
#include "node/history/traces.h"

#include <stdio.h>

#include "store/store.h"

/* The path existed after the entry `first`, and no longer after `last`. */
struct span {
    uint64_t first, last;
    uint64_t first_ns, last_ns;
};

static void put(struct archive *a, const char *dir, const char *name, struct span span)
{
    archive_run(a, archive_query(a, "REPLACE INTO trace VALUES(?, ?, ?, ?, ?, ?)", "snsnnn", dir,
                                 span.last, name, span.first, span.first_ns, span.last_ns));
}

/* Appends it with a NUL. */
static void add_column(struct array *text, sqlite3_stmt *s, int column)
{
    const void *data = sqlite3_column_blob(s, column);
    array_append(text, data, (size_t)sqlite3_column_bytes(s, column));
    array_append(text, "", 1);
}

bool traces_suffice(const struct array *records)
{
    struct record r;
    uint64_t ino = 0;
    for (struct bytes_reader in = bytes_reader(records->data, records->bytes); record_next(&in, &r);
         ino = r.head.after.ino) {
        const struct record_head *h = &r.head;
        bool is_link = h->kind == RECORD_CREATE && h->after.revision / STORE_ORDINALS < h->first;
        if (h->before.ino != ino || is_link || h->kind == RECORD_MOVED_TO ||
            h->kind == RECORD_EXCHANGE)
            return false;
    }
    return true;
}

void traces_add(struct archive *a, const struct record *first, const struct record *last)
{
    char dir[PATH_MAX];
    const char *slash = strrchr(first->path, '/');
    if (!slash || first->head.first == last->head.index) /* no state had it */
        return;
    snprintf(dir, sizeof(dir), "%.*s", (int)(slash - first->path), first->path);
    put(a, dir, slash + 1,
        (struct span){first->head.first, last->head.index, (uint64_t)first->head.first_ns,
                      (uint64_t)last->head.time_ns});
}

static void merge_older(struct archive *a, const char *dir, uint64_t kept)
{
    struct span all = {.first = UINT64_MAX};
    sqlite3_stmt *s = archive_query(a,
                                    "DELETE FROM trace WHERE dir=?1 AND last<=(SELECT last FROM"
                                    " trace WHERE dir=?1 ORDER BY last DESC LIMIT 1 OFFSET ?2)"
                                    " RETURNING first, last, first_ns, last_ns",
                                    "sn", dir, kept);
    while (archive_step(a, s)) {
        if (archive_number(s, 0) < all.first) {
            all.first = archive_number(s, 0);
            all.first_ns = archive_number(s, 2);
        }
        if (archive_number(s, 1) > all.last) {
            all.last = archive_number(s, 1);
            all.last_ns = archive_number(s, 3);
        }
    }
    put(a, dir, "", all);
}

void traces_merge(struct archive *a, uint64_t most)
{
    struct array dirs = {0};
    sqlite3_stmt *s =
        archive_query(a, "SELECT dir FROM trace GROUP BY dir HAVING count(*)>?", "n", most);
    while (archive_step(a, s))
        add_column(&dirs, s, 0);
    for (size_t at = 0; at < dirs.bytes; at += strlen(dirs.data + at) + 1)
        merge_older(a, dirs.data + at, most / 2);
    array_free(&dirs);
}

void traces_drop(struct archive *a, uint64_t index)
{
    archive_run(a, archive_query(a, "DELETE FROM trace WHERE last<=?", "n", index));
}

void traces_forget(struct archive *a, const char *path)
{
    archive_run(a, archive_query(a,
                                 "DELETE FROM trace WHERE"
                                 " instr(CAST(dir || '/' || name || '/' AS BLOB),"
                                 " CAST(? || '/' AS BLOB)) = 1",
                                 "s", path));
}

uint64_t traces_index_at(struct archive *a, uint64_t time_ns)
{
    return archive_run(
        a,
        archive_query(a, "SELECT max(iif(last_ns<=?1, last, first)) FROM trace WHERE first_ns<=?1",
                      "n", time_ns));
}

/* An absence is certain only just before the change that has recorded it. */
static void mark_any_name(struct path_tree *tree, struct path_node *dir, uint64_t index)
{
    path_tree_child(tree, dir, "*", 1)->state.knowledge = PATH_UNKNOWN;
    for (struct path_node *node = dir->child; node; node = node->sibling) {
        struct path_state *state = &node->state;
        if (state->knowledge == PATH_KNOWN && state->version.mode == 0 && state->until != index + 1)
            state->knowledge = PATH_UNKNOWN;
    }
}

void traces_mark(struct archive *a, uint64_t index, struct path_tree *tree)
{
    struct array path = {0};
    sqlite3_stmt *s =
        archive_query(a, "SELECT dir, name FROM trace WHERE first<=?1 AND last>?1", "n", index);
    while (archive_step(a, s)) {
        path.bytes = 0;
        add_column(&path, s, 0);
        struct path_node *dir = path_tree_node(tree, path.data);
        const char *name = sqlite3_column_blob(s, 1);
        size_t bytes = (size_t)sqlite3_column_bytes(s, 1);
        if (bytes)
            path_tree_child(tree, dir, name, bytes)->state.knowledge = PATH_UNKNOWN;
        else
            mark_any_name(tree, dir, index);
    }
    array_free(&path);
}
