/* SPDX-License-Identifier: MIT */
#include "store/tables/body.h"

#include <errno.h>

#include "store/tables/table.h"

/* Does not read the table, whose pages of deleted content may be bad. */
#define BODY_KEYS_IN(index, other)                                      \
    "SELECT ino, n, 0, rowid=(SELECT rowid FROM body INDEXED BY " other \
    " WHERE ino=b.ino AND n=b.n) "                                      \
    "FROM body b INDEXED BY " index " WHERE (ino, n) > (?1, ?2) ORDER BY ino, n"

SQL_STATEMENT(SQL_BODY_GET, "SELECT hash, data FROM content WHERE ino=?1 AND n=?2 AND live");
SQL_STATEMENT(SQL_BODY_LIST,
              "SELECT n, data FROM content WHERE ino=?1 AND n BETWEEN ?2 AND ?3 AND live");
SQL_STATEMENT(SQL_BODY_PUT, "REPLACE INTO body(ino, n, hash, data) VALUES(?1,?2,?3,?4)");
/* Of a row that keeps its size, SQLite writes only the pages that change. */
SQL_STATEMENT(SQL_BODY_UPDATE, "UPDATE body SET hash=?3, data=?4 WHERE ino=?1 AND n=?2");
SQL_STATEMENT(SQL_BODY_KEYS, "SELECT ino, n FROM body WHERE (ino, n) >= (?1, ?2) ORDER BY ino, n");
/* To compare a row with where a range ends, SQLite would read all of it: the caller does. */
SQL_STATEMENT(SQL_BODY_HASHES,
              "SELECT ino, n, hash FROM body WHERE (ino, n) >= (?1, ?2) ORDER BY ino, n");
SQL_STATEMENT(SQL_BODY_DELETE, "DELETE FROM body WHERE ino=?1 AND n=?2");
SQL_STATEMENT(SQL_BODY_DELETE_RANGE, "DELETE FROM body WHERE ino=?1 AND n BETWEEN ?2 AND ?3");
/* Also reads garbage rows, for a removed file that is still open. */
SQL_STATEMENT(SQL_BODY_LEFT, "SELECT data FROM body WHERE ino=?1 AND n=?2");
SQL_STATEMENT(SQL_BODY_NEXT,
              "SELECT n, length(data) FROM body WHERE ino=?1 AND n>=?2 AND length(data)>1 "
              "ORDER BY n LIMIT 1");
SQL_STATEMENT(SQL_BODY_EVICT, "UPDATE body SET data=0 WHERE ino=?1 AND n=?2");
SQL_STATEMENT(SQL_BODY_IS_OLD,
              "SELECT 1 FROM sqlite_schema "
              "WHERE name='body' AND type='table' AND sql LIKE '%WITHOUT ROWID'",
              .scans = "sqlite_schema");
SQL_STATEMENT(SQL_BODY_IS_MOVED, "SELECT 1 FROM sqlite_schema WHERE name='body_before'",
              .scans = "sqlite_schema");
SQL_STATEMENT(SQL_SCRUB_BODY, "SELECT ino, n, hash FROM body WHERE (ino, n) >= (?1, ?2) "
                              "ORDER BY ino, n" TABLE_SKIPPING);
SQL_STATEMENT(SQL_SCRUB_BODY_KEYS,
              BODY_KEYS_IN("sqlite_autoindex_body_1", "sqlite_autoindex_body_2"));
SQL_STATEMENT(SQL_SCRUB_BODY_HASHES,
              BODY_KEYS_IN("sqlite_autoindex_body_2", "sqlite_autoindex_body_1"));

/* ---- Rows ---- */

const void *body_data(struct sql *sql, sqlite3_stmt *row, int column, size_t *bytes)
{
    if (sqlite3_column_type(row, column) != SQLITE_BLOB)
        sql->error = -EUCLEAN;
    const void *data = sqlite3_column_blob(row, column);
    *bytes = (size_t)sqlite3_column_bytes(row, column);
    return data;
}

sqlite3_stmt *body_get(struct sql *sql, uint64_t ino, uint64_t n)
{
    return SQL_BOUND(sql, SQL_BODY_GET, ino, n);
}

sqlite3_stmt *body_list(struct sql *sql, uint64_t ino, uint64_t first, uint64_t last)
{
    return SQL_BOUND(sql, SQL_BODY_LIST, ino, first, last);
}

sqlite3_stmt *body_get_any(struct sql *sql, uint64_t ino, uint64_t n)
{
    return SQL_BOUND(sql, SQL_BODY_LEFT, ino, n);
}

sqlite3_stmt *body_list_keys(struct sql *sql, uint64_t ino, uint64_t n)
{
    return SQL_BOUND(sql, SQL_BODY_KEYS, ino, n);
}

sqlite3_stmt *body_list_hashes(struct sql *sql, uint64_t ino, uint64_t n)
{
    return SQL_BOUND(sql, SQL_BODY_HASHES, ino, n);
}

void body_put(struct sql *sql, uint64_t ino, uint64_t n, uint64_t hash, const void *data,
              size_t bytes, bool exists)
{
    sqlite3_stmt *s = SQL_BOUND(sql, exists ? SQL_BODY_UPDATE : SQL_BODY_PUT, ino, n, hash);
    sql_bind_blob(sql, s, 4, data, bytes);
    sql_run(sql, s);
}

void body_delete(struct sql *sql, uint64_t ino, uint64_t n)
{
    sql_run(sql, SQL_BOUND(sql, SQL_BODY_DELETE, ino, n));
}

void body_delete_range(struct sql *sql, uint64_t ino, uint64_t first, uint64_t last)
{
    sql_run(sql, SQL_BOUND(sql, SQL_BODY_DELETE_RANGE, ino, first, last));
}

uint64_t body_next_evictable(struct sql *sql, uint64_t ino, uint64_t *n)
{
    uint64_t bytes = 0;
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_BODY_NEXT, ino, *n);
    if (sql_step(sql, s)) {
        *n = sql_u64(s, 0);
        bytes = sql_u64(s, 1);
    }
    sql_done(s);
    return bytes;
}

void body_evict(struct sql *sql, uint64_t ino, uint64_t n)
{
    sql_run(sql, SQL_BOUND(sql, SQL_BODY_EVICT, ino, n));
}

/* ---- The fingerprint ---- */

uint64_t body_hash(uint64_t ino, uint64_t n, const void *data, size_t bytes)
{
    const uint64_t fields[] = {ino, n};
    return tree_row_hash(TREE_ROW_CHUNK, fields, 2, data, bytes);
}

void body_count(struct txn *t, uint64_t ino, uint64_t n, uint64_t change)
{
    tree_count_row(t, (struct row_key){.order = ORDER_BODY, .id = ino, .number = n}, change);
}

/* Apply trusts the stored hash, in the row and in the index, so both are checked. */
static struct scrubbed_row scrub_row(struct sql *sql, sqlite3_stmt *row)
{
    uint64_t ino = sql_u64(row, 0), n = sql_u64(row, 1);
    struct scrubbed_row out = {0};
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_BODY_GET, ino, n);
    if (sql_step(sql, s)) { /* or it is garbage */
        const void *data = body_data(sql, s, 1, &out.content_bytes);
        uint64_t hash = body_hash(ino, n, data, out.content_bytes);
        if (hash != sql_u64(row, 2) || hash != sql_u64(s, 0))
            sql->error = sql->error ? sql->error : SCRUB_MISMATCH;
        out.hash = hash;
    }
    sql_done(s);
    return out;
}

const struct table body_table = {
    .name = "body",
    .creation = TABLE_WITH_STORE,
    .schema = "CREATE TABLE body" BODY_COLUMNS,
    /* Through the index, like every other reader: a lost write can leave a row that it lacks. */
    .copy = "INSERT INTO body SELECT ino, n, hash, data FROM store.content"
            " WHERE live AND ino BETWEEN -9223372036854775808 AND 9223372036854775807",
    .scans =
        {{.order = ORDER_BODY, .rows = SQL_SCRUB_BODY, .hash = scrub_row, .has_large_rows = true}},
    .checks = {{"sqlite_autoindex_body_1", SQL_SCRUB_BODY_KEYS},
               {"sqlite_autoindex_body_2", SQL_SCRUB_BODY_HASHES}},
};

/* ---- The migration ---- */

#define PIECE_ROWS "8" /* as garbage.c's: what a lone writer may have to wait for */

/* Views are recreated around each table rename, or SQLite would rewrite them too. */
static const char begin[] =
    "DROP VIEW chunk; DROP VIEW content;"
    "ALTER TABLE body RENAME TO body_before;"
    "CREATE TABLE body_today" BODY_COLUMNS ";"
    "CREATE VIEW body AS SELECT ino, n, hash, data FROM body_today"
    " UNION ALL SELECT ino, n, hash, data FROM body_before;"
    "CREATE TRIGGER body_insert INSTEAD OF INSERT ON body BEGIN"
    " DELETE FROM body_before WHERE ino = new.ino AND n = new.n;"
    " REPLACE INTO body_today VALUES(new.ino, new.n, new.hash, new.data); END;"
    "CREATE TRIGGER body_update INSTEAD OF UPDATE ON body BEGIN"
    " DELETE FROM body_before WHERE ino = new.ino AND n = new.n;"
    " REPLACE INTO body_today VALUES(new.ino, new.n, new.hash, new.data); END;"
    "CREATE TRIGGER body_delete INSTEAD OF DELETE ON body BEGIN"
    " DELETE FROM body_before WHERE ino = old.ino AND n = old.n;"
    " DELETE FROM body_today WHERE ino = old.ino AND n = old.n; END;" BODY_VIEWS;

/* Writing rows through the view moves them to the new table. */
static const char move[] =
    "INSERT INTO body SELECT * FROM body_before ORDER BY ino, n LIMIT " PIECE_ROWS;

static const char end[] =
    "DROP VIEW chunk; DROP VIEW content; DROP VIEW body;"
    "DROP TABLE body_before; ALTER TABLE body_today RENAME TO body;" BODY_VIEWS;

static void run(struct sql *sql, const char *text)
{
    if (sql->error == 0)
        sql->error = sql_exec(sql, text);
}

/* Prepared on each call, since most stores have no such table. */
static bool has_rows_to_move(struct sql *sql)
{
    sqlite3_stmt *s = NULL;
    int rc = sqlite3_prepare_v2(sql->db, "SELECT 1 FROM body_before LIMIT 1", -1, &s, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(s);
    sqlite3_finalize(s);
    if (rc != SQLITE_ROW && rc != SQLITE_DONE && sql->error == 0)
        sql->error = sql_errno(rc);
    return rc == SQLITE_ROW;
}

bool body_move_some(struct sql *sql)
{
    if (sql_number(sql, SQL_BODY_IS_OLD, 0, 0))
        run(sql, begin);
    else if (!sql_number(sql, SQL_BODY_IS_MOVED, 0, 0))
        return false;
    else
        run(sql, has_rows_to_move(sql) ? move : end);
    return true;
}
