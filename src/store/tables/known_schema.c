/* SPDX-License-Identifier: MIT */
/* The known definitions are those that the tables' own code leaves in a database in memory. */
#include "store/tables/known_schema.h"

#include "store/tables/body.h"
#include "store/tables/meta.h"
#include "store/tables/table.h"

static const char collect[] = "INSERT INTO known SELECT name, sql FROM sqlite_schema";

/* The forms of the first releases. */
static const char old_tables[] =
    "DROP VIEW chunk; CREATE VIEW chunk AS SELECT ino, 0 AS n, head AS data FROM inode"
    " WHERE length(head) > 0 UNION ALL SELECT ino, n, data FROM body;"
    "DROP TABLE snapshot; CREATE TABLE snapshot(id INTEGER NOT NULL);"
    "DROP TABLE body; CREATE TABLE body(ino INTEGER NOT NULL, n INTEGER NOT NULL, "
    "hash INTEGER NOT NULL, data BLOB NOT NULL, PRIMARY KEY(ino, n)) WITHOUT ROWID";

/* An index without text belongs to a constraint. A virtual table has no root page. */
static const char list_objects[] =
    "SELECT sql, tbl_name, type IN ('table', 'index') AND rootpage > 0 FROM sqlite_schema "
    "WHERE sql NOT NULL";
static const char judge_object[] =
    "SELECT ?1 IN (SELECT sql FROM known) OR (?3 AND ?2 NOT LIKE 'sqlite%' AND "
    "lower(?2) NOT IN (SELECT name FROM known))";

static int learn(struct sql *sql)
{
    int status = sql_exec(sql, "PRAGMA temp_store=MEMORY; CREATE TEMP TABLE known(name, sql)");
    for (const struct table *const *t = table_list; *t && status == 0; t++)
        status = sql_exec(sql, (*t)->schema);
    if (status == 0)
        status = meta_add_snapshot(sql, 0, 0);
    if (status == 0)
        status = sql_exec(sql, collect);
    if (status == 0)
        status = sql_exec(sql, old_tables);
    if (status < 0)
        return status;
    sql_begin(sql, true);
    do /* a copy of a store may be at any step of this migration */
        status = sql_exec(sql, collect);
    while (status == 0 && sql->error == 0 && body_move_some(sql));
    int end = sql_end(sql);
    return status ? status : end;
}

static int compare(struct sql *file, struct sql *known)
{
    sqlite3_stmt *objects = nullptr, *judge = nullptr;
    bool is_foreign = false;
    int rc = sqlite3_prepare_v2(known->db, judge_object, -1, &judge, nullptr);
    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(file->db, list_objects, -1, &objects, nullptr);
    while (objects && !is_foreign && (rc = sqlite3_step(objects)) == SQLITE_ROW) {
        /* Up to a NUL, as SQLite reads them when it loads the schema. */
        for (int i = 0; i < sqlite3_column_count(objects); i++)
            sqlite3_bind_text(judge, i + 1, (const char *)sqlite3_column_text(objects, i), -1,
                              SQLITE_TRANSIENT);
        is_foreign = sqlite3_step(judge) != SQLITE_ROW || !sqlite3_column_int(judge, 0);
        sqlite3_reset(judge);
    }
    int status = is_foreign ? KNOWN_SCHEMA_FOREIGN : rc == SQLITE_DONE ? 0 : sql_error_of(file, rc);
    sqlite3_finalize(objects);
    sqlite3_finalize(judge);
    return status;
}

int known_schema_check(const char *path)
{
    struct sql file, known;
    int status = sql_open(&file, path, SQLITE_OPEN_READONLY);
    if (status < 0)
        return status;
    status = sql_open(&known, ":memory:", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
    if (status == 0) {
        status = learn(&known);
        if (status == 0)
            status = compare(&file, &known);
        sql_close(&known);
    }
    sql_close(&file);
    return status;
}
