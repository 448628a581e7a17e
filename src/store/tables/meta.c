/* SPDX-License-Identifier: MIT */
#include "store/tables/meta.h"

#include <errno.h>
#include <stdio.h>

#include "store/tables/progress.h"
#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE meta(id INTEGER "
    "PRIMARY KEY CHECK(id=1), format INTEGER NOT NULL, incarnation INTEGER NOT NULL);";

#define FORMAT_WITHOUT_LEVEL SQL_NUMBER(SCHEMA_FORMAT)

SQL_STATEMENT(SQL_META_PUT_FORMAT, "UPDATE meta SET format=?1", .scans = "meta");
SQL_STATEMENT(SQL_SCRUB_META,
              "SELECT 0, 0, 0, (SELECT format<>" FORMAT_WITHOUT_LEVEL
              " FROM meta) OR NOT EXISTS(SELECT 1 FROM progress "
              "WHERE slot=" PROGRESS_LEVEL_SLOT ")",
              .scans = "meta");

/* The numbers of the first row: 0, or SQLite's result code. */
static int read_row(struct sql *sql, const char *text, uint64_t *numbers, int count)
{
    sqlite3_stmt *s = NULL;
    int rc = sqlite3_prepare_v2(sql->db, text, -1, &s, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(s);
    for (int i = 0; rc == SQLITE_ROW && i < count; i++)
        numbers[i] = sql_u64(s, i);
    sqlite3_finalize(s);
    return rc == SQLITE_ROW ? 0 : rc;
}

int meta_read(struct sql *sql, struct schema_meta *meta)
{
    uint64_t numbers[2] = {0};
    *meta = (struct schema_meta){0};
    int rc = read_row(sql, "SELECT format, incarnation FROM meta", numbers, 2);
    if (rc)
        return (rc & 0xff) == SQLITE_ERROR || rc == SQLITE_DONE ? -EUCLEAN : sql_error_of(sql, rc);
    meta->format = numbers[0];
    meta->incarnation = numbers[1];
    /* Only a snapshot has the table, and only a recent one that column: neither is an error. */
    rc = read_row(sql, "SELECT id FROM snapshot", &meta->snapshot_id, 1);
    if (rc == 0)
        rc = read_row(sql, "SELECT cluster FROM snapshot", &meta->snapshot_cluster, 1);
    return rc == 0 || (rc & 0xff) == SQLITE_ERROR || rc == SQLITE_DONE ? 0 : sql_error_of(sql, rc);
}

int meta_add(struct sql *sql, uint64_t incarnation)
{
    char text[128];
    snprintf(text, sizeof(text), "INSERT INTO meta VALUES(1, %d, %lld)", SCHEMA_FORMAT,
             (long long)incarnation);
    return sql_exec(sql, text);
}

int meta_claim(struct sql *sql, uint64_t incarnation)
{
    char text[128];
    snprintf(
        text, sizeof(text),
        "DROP TABLE IF EXISTS snapshot; UPDATE meta SET incarnation=%lld, format=max(format, %d)",
        (long long)incarnation, SCHEMA_FORMAT);
    return sql_exec(sql, text);
}

void meta_put_format(struct sql *sql, uint64_t format)
{
    sql_run(sql, SQL_BOUND(sql, SQL_META_PUT_FORMAT, format));
}

int meta_add_snapshot(struct sql *sql, uint64_t id, uint64_t cluster)
{
    char text[256];
    snprintf(text, sizeof(text),
             "CREATE TABLE snapshot(id INTEGER NOT NULL, cluster INTEGER NOT NULL);"
             "INSERT INTO snapshot VALUES(%lld, %lld)",
             (long long)id, (long long)cluster);
    return sql_exec(sql, text);
}

int meta_erase_cluster(struct sql *sql)
{
    return sql_exec(sql, "UPDATE snapshot SET cluster=0");
}

const struct table meta_table = {
    .name = "meta",
    .creation = TABLE_WITH_STORE,
    .schema = schema,
    .copy = "UPDATE meta SET format=(SELECT format FROM store.meta)",
    .checks = {{"meta", SQL_SCRUB_META}},
};
