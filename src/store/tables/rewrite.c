/* SPDX-License-Identifier: MIT */
#include "store/tables/rewrite.h"

#include "store/tables/progress.h"
#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS rewrite(ino INTEGER NOT NULL, place INTEGER NOT NULL, "
    "session INTEGER NOT NULL, number INTEGER NOT NULL, since INTEGER NOT NULL, "
    "PRIMARY KEY(ino, place)) WITHOUT ROWID;";

SQL_STATEMENT(SQL_REWRITE_LIST, "SELECT ino, place, session, number, since FROM rewrite",
              .scans = "rewrite");
SQL_STATEMENT(SQL_REWRITE_HAS_TURN,
              "SELECT 1 FROM rewrite WHERE ino=?1 AND session=?2 AND since<>0");
SQL_STATEMENT(SQL_REWRITE_PUT,
              "REPLACE INTO rewrite(ino, place, session, number, since) VALUES(?1,?2,?3,?4,?5)");
SQL_STATEMENT(SQL_REWRITE_DELETE, "DELETE FROM rewrite WHERE ino=?1 AND place=?2");
SQL_STATEMENT(SQL_REWRITE_OF_SESSION,
              "SELECT ino FROM rewrite WHERE session=?1 AND ino>?2 ORDER BY ino LIMIT 1");
/* None if the session has a row for the file ?2 already. */
SQL_STATEMENT(SQL_REWRITE_NTH_OF_SESSION,
              "SELECT 1 FROM rewrite WHERE session=?1 AND NOT EXISTS(SELECT 1 FROM rewrite "
              "WHERE ino=?2 AND session=?1)" TABLE_SKIPPING,
              .scans = "rewrite");
SQL_STATEMENT(SQL_REWRITE_OF_OTHERS, "SELECT 1 FROM rewrite WHERE ino=?1 AND session<>?2");
SQL_STATEMENT(SQL_REWRITE_OVERDUE,
              "SELECT ino, session, number, since FROM rewrite WHERE since BETWEEN 1 AND ?1",
              .scans = "rewrite");
SQL_STATEMENT(SQL_REWRITE_STREAMS,
              "SELECT ino FROM rewrite WHERE ino BETWEEN ?1 AND ?2 AND " REWRITE_IS_STREAM);

uint64_t rewrite_table_hash(const struct claim *c)
{
    const uint64_t fields[] = {c->ino, c->place, c->session, c->number, c->since};
    return tree_row_hash(TREE_ROW_REWRITE, fields, 5, NULL, 0);
}

void rewrite_table_put(struct sql *sql, const struct claim *c)
{
    sql_run(sql,
            SQL_BOUND(sql, SQL_REWRITE_PUT, c->ino, c->place, c->session, c->number, c->since));
}

void rewrite_table_delete(struct sql *sql, const struct claim *c)
{
    sql_run(sql, SQL_BOUND(sql, SQL_REWRITE_DELETE, c->ino, c->place));
}

sqlite3_stmt *rewrite_table_list(struct sql *sql)
{
    return sql_get(sql, SQL_REWRITE_LIST);
}

struct claim rewrite_table_read_row(sqlite3_stmt *s)
{
    return (struct claim){.ino = sql_u64(s, 0),
                          .place = sql_u64(s, 1),
                          .session = sql_u64(s, 2),
                          .number = sql_u64(s, 3),
                          .since = sql_u64(s, 4)};
}

bool rewrite_table_has_turn(struct sql *sql, uint64_t ino, uint64_t session)
{
    return sql_number(sql, SQL_REWRITE_HAS_TURN, ino, session);
}

bool rewrite_table_others_have(struct sql *sql, uint64_t ino, uint64_t session)
{
    return sql_number(sql, SQL_REWRITE_OF_OTHERS, ino, session);
}

bool rewrite_table_session_has(struct sql *sql, uint64_t session, uint64_t ino, uint64_t count)
{
    return sql_finds(sql, SQL_BOUND(sql, SQL_REWRITE_NTH_OF_SESSION, session, ino, count - 1));
}

uint64_t rewrite_table_next_of_session(struct sql *sql, uint64_t session, uint64_t ino)
{
    return sql_number(sql, SQL_REWRITE_OF_SESSION, session, ino);
}

void rewrite_table_list_streams(struct sql *sql, uint64_t ino, store_stream_fn *each, void *ctx)
{
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_REWRITE_STREAMS, ino, ino ? ino : INT64_MAX);
    while (sql_step(sql, s))
        each(ctx, sql_u64(s, 0));
    sql_done(s);
}

uint32_t rewrite_table_find_overdue(struct sql *sql, uint64_t index, struct store_claim *found,
                                    uint32_t capacity)
{
    uint32_t count = 0;
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_REWRITE_OVERDUE, index);
    while (count < capacity && sql_step(sql, s)) {
        bool client = store_is_credential(progress_session_node(sql, sql_u64(s, 1)));
        found[count++] = (struct store_claim){
            .ino = sql_u64(s, 0), .session = sql_u64(s, 1), .number = sql_u64(s, client ? 3 : 2)};
    }
    sql_done(s);
    return count;
}

static uint64_t hash_all(struct sql *sql)
{
    uint64_t sum = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_REWRITE_LIST);
    while (sql_step(sql, s)) {
        struct claim claim = rewrite_table_read_row(s);
        sum += rewrite_table_hash(&claim);
    }
    sql_done(s);
    return sum;
}

const struct table rewrite_table = {
    .name = "rewrite",
    .schema = schema,
    .copy = TABLE_COPY_ALL("rewrite"),
    .hash_all = hash_all,
};
