/* SPDX-License-Identifier: MIT */
#include "store/apply/claim_table.h"

#include "base/memory.h"

enum row_state {
    ROW_SAVED,
    ROW_ADDED, /* the database has no row with its key */
    ROW_CHANGED,
    ROW_REMOVED, /* only the database still has it */
};

struct row {
    struct claim claim;
    enum row_state state;
    struct map_link link;     /* in `rows`, unless it is removed */
    struct list_link unsaved; /* in that list, unless it is saved */
};

static struct row *add(struct claim_table *t, struct claim claim)
{
    struct row *row = memory_alloc(sizeof(*row));
    *row = (struct row){.claim = claim, .state = ROW_SAVED};
    map_insert(&t->rows, claim.ino, &row->link);
    return row;
}

/* After an error it may lack rows, but then the transaction fails, and it is dropped. */
static void fill(struct claim_table *t, struct sql *sql)
{
    t->filled = true;
    map_init(&t->rows);
    list_init(&t->unsaved);
    sqlite3_stmt *s = rewrite_table_list(sql);
    while (sql_step(sql, s))
        add(t, rewrite_table_read_row(s));
    sql_done(s);
}

void claim_table_drop(struct claim_table *t)
{
    if (!t->filled)
        return;
    list_for_each (link, &t->unsaved) {
        struct row *row = list_entry(link, struct row, unsaved);
        if (row->state == ROW_REMOVED)
            memory_free(row);
    }
    map_free_all(&t->rows, offsetof(struct row, link));
    *t = (struct claim_table){0};
}

/* ---- Reading ---- */

static const struct claim *claim_of(const struct map_link *link)
{
    return link ? &map_entry(link, struct row, link)->claim : NULL;
}

const struct claim *claim_table_first(struct claim_table *t, struct sql *sql, uint64_t ino)
{
    if (!t->filled)
        fill(t, sql);
    return claim_of(map_find(&t->rows, ino));
}

const struct claim *claim_table_next(const struct claim *claim)
{
    return claim_of(map_next(&map_entry(claim, struct row, claim)->link));
}

static struct row *find(struct claim_table *t, struct sql *sql, const struct claim *key)
{
    const struct claim *claim = claim_table_first(t, sql, key->ino);
    while (claim && claim->place != key->place)
        claim = claim_table_next(claim);
    return map_entry(claim, struct row, claim);
}

/* ---- Changing ---- */

static void mark_unsaved(struct claim_table *t, struct row *row, enum row_state state)
{
    if (row->state == ROW_SAVED)
        list_push_back(&t->unsaved, &row->unsaved);
    row->state = state;
}

void claim_table_put(struct claim_table *t, struct sql *sql, const struct claim *claim)
{
    struct row *row = find(t, sql, claim);
    if (!row) {
        mark_unsaved(t, add(t, *claim), ROW_ADDED);
        return;
    }
    row->claim = *claim;
    if (row->state == ROW_SAVED)
        mark_unsaved(t, row, ROW_CHANGED);
}

void claim_table_remove(struct claim_table *t, struct sql *sql, const struct claim *claim)
{
    struct row *row = find(t, sql, claim);
    if (!row)
        return;
    map_remove(&t->rows, &row->link);
    if (row->state == ROW_ADDED) {
        list_remove(&row->unsaved);
        memory_free(row);
    } else {
        mark_unsaved(t, row, ROW_REMOVED);
    }
}

/* Oldest first, so the removal of a key comes before a new row with that key. */
void claim_table_save(struct claim_table *t, struct sql *sql)
{
    if (!t->filled)
        return;
    for (struct list_link *link; (link = list_pop_front(&t->unsaved));) {
        struct row *row = list_entry(link, struct row, unsaved);
        if (row->state == ROW_REMOVED) {
            rewrite_table_delete(sql, &row->claim);
            memory_free(row);
        } else {
            rewrite_table_put(sql, &row->claim);
            row->state = ROW_SAVED;
        }
    }
}
