/* SPDX-License-Identifier: MIT */
#include "store/tables/body.h"

#include <errno.h>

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

/* What is written through the view is moved. */
static const char move[] =
    "INSERT INTO body SELECT * FROM body_before ORDER BY ino, n LIMIT " PIECE_ROWS;

static const char end[] =
    "DROP VIEW chunk; DROP VIEW content; DROP VIEW body;"
    "DROP TABLE body_before; ALTER TABLE body_today RENAME TO body;" BODY_VIEWS;

const void *body_data(struct sql *sql, sqlite3_stmt *row, int column, size_t *bytes)
{
    if (sqlite3_column_type(row, column) != SQLITE_BLOB)
        sql->error = -EUCLEAN;
    const void *data = sqlite3_column_blob(row, column);
    *bytes = (size_t)sqlite3_column_bytes(row, column);
    return data;
}

static bool finds(struct sql *sql, enum sql_statement which)
{
    sqlite3_stmt *s = sql_get(sql, which);
    bool found = sql_step(sql, s);
    sql_done(s);
    return found;
}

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
    if (finds(sql, SQL_BODY_IS_OLD))
        run(sql, begin);
    else if (!finds(sql, SQL_BODY_IS_MOVED))
        return false;
    else
        run(sql, has_rows_to_move(sql) ? move : end);
    return true;
}
