/* SPDX-License-Identifier: MIT */
#include "store/tables/garbage.h"

#include <errno.h>

#include "store/tables/body.h"
#include "store/tables/hooks.h"
#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE garbage(ino INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL, "
    "PRIMARY KEY(ino, first)) WITHOUT ROWID;" BODY_VIEWS;

SQL_STATEMENT(SQL_GARBAGE_ANY, "SELECT ino, first, last FROM garbage ORDER BY ino, first",
              .scans = "garbage");
SQL_STATEMENT(SQL_GARBAGE_AT, "SELECT ino, first, last FROM garbage WHERE ino=?1 AND first<=?2 "
                              "ORDER BY first DESC LIMIT 1");
SQL_STATEMENT(SQL_GARBAGE_LIST, "SELECT first, last FROM garbage WHERE ino=?1 ORDER BY first");
SQL_STATEMENT(SQL_GARBAGE_PUT, "INSERT INTO garbage(ino, first, last) VALUES(?1,?2,?3)");
SQL_STATEMENT(SQL_GARBAGE_DELETE, "DELETE FROM garbage WHERE ino=?1 AND first=?2");
SQL_STATEMENT(SQL_GARBAGE_DELETE_WITHIN,
              "DELETE FROM garbage WHERE ino=?1 AND first BETWEEN ?2 AND ?3");
/* Only reads it: a wrong row shows in the fingerprint. */
SQL_STATEMENT(SQL_SCRUB_GARBAGE,
              "SELECT ino, first, 0, 1 FROM garbage WHERE (ino, first) > (?1, ?2) "
              "ORDER BY ino, first");

enum { PIECE_ROWS = 8 }; /* what a lone writer may have to wait for: half a MiB */

struct range {
    uint64_t ino;
    uint64_t first;
    uint64_t last;
};

/* ---- The table ---- */

static bool read_range(struct sql *sql, sqlite3_stmt *s, struct range *out)
{
    bool found = sql_step(sql, s);
    if (found)
        *out = (struct range){.ino = sql_u64(s, 0), .first = sql_u64(s, 1), .last = sql_u64(s, 2)};
    sql_done(s);
    return found;
}

/* The range that row n is in. */
static bool find(struct sql *sql, uint64_t ino, uint64_t n, struct range *out)
{
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_GARBAGE_AT, ino, n);
    return read_range(sql, s, out) && out->last >= n;
}

static void put(struct sql *sql, uint64_t ino, uint64_t first, uint64_t last)
{
    sql_run(sql, SQL_BOUND(sql, SQL_GARBAGE_PUT, ino, first, last));
}

static void drop(struct sql *sql, uint64_t ino, uint64_t first)
{
    sql_run(sql, SQL_BOUND(sql, SQL_GARBAGE_DELETE, ino, first));
}

/* One range takes the place of all that it meets. */
void garbage_add(struct txn *t, uint64_t ino, uint64_t first, uint64_t last)
{
    struct range met;
    if (find(t->sql, ino, first, &met))
        first = met.first;
    if (find(t->sql, ino, last, &met))
        last = met.last;
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_GARBAGE_DELETE_WITHIN, ino, first, last));
    put(t->sql, ino, first, last);
    t->garbage = true;
}

void garbage_take_out(struct sql *sql, uint64_t ino, uint64_t n)
{
    struct range range;
    if (!find(sql, ino, n, &range))
        return;
    drop(sql, ino, range.first);
    if (range.first < n)
        put(sql, ino, range.first, n - 1);
    if (n < range.last)
        put(sql, ino, n + 1, range.last);
}

/* ---- Walking ---- */

sqlite3_stmt *garbage_list(struct sql *sql, uint64_t ino)
{
    return SQL_BOUND(sql, SQL_GARBAGE_LIST, ino);
}

static void next(struct garbage_walk *w)
{
    w->any = sql_step(w->sql, w->ranges);
    if (w->any) {
        w->first = sql_u64(w->ranges, 0);
        w->last = sql_u64(w->ranges, 1);
    }
}

void garbage_walk_begin(struct garbage_walk *w, struct sql *sql, uint64_t ino)
{
    *w = (struct garbage_walk){.sql = sql, .ranges = garbage_list(sql, ino)};
    next(w);
}

bool garbage_walk_has(struct garbage_walk *w, uint64_t n)
{
    while (w->any && w->last < n)
        next(w);
    return w->any && w->first <= n;
}

void garbage_walk_end(struct garbage_walk *w)
{
    sql_done(w->ranges);
}

/* ---- Freeing ---- */

static bool is_corrupt(const struct garbage_corrupt *corrupt, uint64_t ino)
{
    for (unsigned i = 0; i < corrupt->count; i++)
        if (corrupt->inos[i] == ino)
            return true;
    return false;
}

/* The first range that is not corrupt and that no orphan needs; `orphans` may be NULL. */
static bool find_free(struct sql *sql, struct orphans *orphans,
                      const struct garbage_corrupt *corrupt, struct range *out)
{
    bool found = false;
    sqlite3_stmt *s = sql_get(sql, SQL_GARBAGE_ANY);
    while (!found && sql_step(sql, s)) {
        *out = (struct range){.ino = sql_u64(s, 0), .first = sql_u64(s, 1), .last = sql_u64(s, 2)};
        found = !is_corrupt(corrupt, out->ino) && !table_hooks.orphan_needs_rows(orphans, out->ino);
    }
    sql_done(s);
    return found;
}

/* Counts the range's rows, up to `most`; *last is where those end. */
static unsigned count_rows(struct sql *sql, const struct range *range, unsigned most,
                           uint64_t *last)
{
    sqlite3_stmt *s = body_list_keys(sql, range->ino, range->first);
    unsigned rows = 0;
    *last = range->last;
    while (rows < most && sql_step(sql, s) && sql_u64(s, 0) == range->ino &&
           sql_u64(s, 1) <= range->last) {
        *last = sql_u64(s, 1);
        rows++;
    }
    sql_done(s);
    if (rows < most)
        *last = range->last;
    return rows;
}

/* Frees up to `most` rows of the range; returns how many. */
static unsigned free_rows(struct sql *sql, const struct range *range, unsigned most)
{
    uint64_t last;
    unsigned rows = count_rows(sql, range, most, &last);
    body_delete_range(sql, range->ino, range->first, last);
    drop(sql, range->ino, range->first);
    if (last < range->last)
        put(sql, range->ino, last + 1, range->last);
    return rows;
}

enum garbage_left garbage_free_some(struct sql *sql, struct orphans *orphans,
                                    struct garbage_corrupt *corrupt)
{
    struct range range;
    unsigned rows = 0, ranges = 0;
    while (rows + ranges < PIECE_ROWS && find_free(sql, orphans, corrupt, &range)) {
        rows += free_rows(sql, &range, PIECE_ROWS - rows);
        ranges++;
        if (sql->error == -EUCLEAN && corrupt->count < GARBAGE_MOST_CORRUPT)
            corrupt->inos[corrupt->count++] = range.ino;
    }
    if (ranges)
        return GARBAGE_MORE;
    return find_free(sql, NULL, corrupt, &range) ? GARBAGE_NEEDED : GARBAGE_NONE;
}

int garbage_upgrade(struct sql *sql)
{
    int status = sql_exec(sql, "DROP VIEW chunk");
    return status ? status : sql_exec(sql, schema);
}

/* A snapshot has no garbage. */
const struct table garbage_table = {
    .name = "garbage",
    .creation = TABLE_WITH_STORE,
    .schema = schema,
    .checks = {{"garbage", SQL_SCRUB_GARBAGE}},
};
