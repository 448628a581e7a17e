/* SPDX-License-Identifier: MIT */
#include "store/tables/progress.h"

#include "store/tables/table.h"

#define STATE_SLOT  "0"
#define SESSION_SEQ "0" /* in `b`: no command has that number */

static const char schema[] =
    "CREATE TABLE progress(slot INTEGER "
    "PRIMARY KEY, a INTEGER, b INTEGER, c INTEGER, d INTEGER, e INTEGER, f INTEGER, g INTEGER, "
    "h INTEGER, i INTEGER);"
    "INSERT INTO progress VALUES(" STATE_SLOT ", 0, 0, 0, 1, 1, 0, 0, 0, 0);";

static const char views[] =
    "CREATE VIEW state AS SELECT a AS applied_index, b AS applied_term, c AS last_stamp, "
    "d AS next_cookie, e AS next_session, f AS keys, g AS bytes, h AS inodes, i AS fingerprint "
    "FROM progress WHERE slot = 0;"
    "CREATE VIEW session AS SELECT a AS id, max(CASE b WHEN 0 THEN d END) AS incarnation, "
    "max(CASE b WHEN 0 THEN e END) AS boot, max(c) AS lowest, "
    "max(CASE b WHEN 0 THEN slot END) AS slot FROM progress WHERE slot > 0 "
    "GROUP BY a HAVING min(b) = 0;"
    "CREATE VIEW result AS SELECT p.a AS session, p.b AS seq, p.d AS status, p.e AS ino, "
    "p.f AS data_offset, p.slot AS slot FROM progress p JOIN session s ON s.id = p.a "
    "WHERE p.slot > 0 AND p.b > 0 AND p.b >= s.lowest;";

SQL_STATEMENT(SQL_STATE_GET,
              "SELECT a, b, c, d, e, f, g, h, i FROM progress WHERE slot=" STATE_SLOT);
SQL_STATEMENT(SQL_STATE_PUT,
              "UPDATE progress SET a=?1, b=?2, c=?3, d=?4, e=?5, f=?6, g=?7, h=?8, i=?9 "
              "WHERE slot=" STATE_SLOT);
SQL_STATEMENT(SQL_LEVEL_GET, "SELECT a FROM progress WHERE slot=" PROGRESS_LEVEL_SLOT);
SQL_STATEMENT(SQL_LEVEL_PUT, "REPLACE INTO progress(slot, a) VALUES(" PROGRESS_LEVEL_SLOT ", ?1)");
SQL_STATEMENT(SQL_CONFIG_PUT_CHECKSUM, "UPDATE progress SET b=?1 WHERE slot=" PROGRESS_LEVEL_SLOT);
SQL_STATEMENT(SQL_PROGRESS_PUT,
              "REPLACE INTO progress(slot, a, b, c, d, e, f) VALUES(?1,?2,?3,?4,?5,?6,?7)");
SQL_STATEMENT(SQL_PROGRESS_DELETE, "DELETE FROM progress WHERE slot=?1");
SQL_STATEMENT(SQL_SESSION_LIST,
              "SELECT id, incarnation, boot, lowest, slot FROM session ORDER BY id",
              .scans = "session", .sorts = true);
SQL_STATEMENT(SQL_SESSION_NODE,
              "SELECT d FROM progress WHERE slot>" STATE_SLOT " AND a=?1 AND b=" SESSION_SEQ);
SQL_STATEMENT(SQL_RESULT_LIST, "SELECT session, seq, status, ino, data_offset, slot FROM result",
              .scans = "s", .sorts = true);

/* ---- The state and the feature level ---- */

void progress_load_state(struct sql *sql, struct store_state *state)
{
    sqlite3_stmt *s = sql_get(sql, SQL_STATE_GET);
    if (sql_step(sql, s))
        *state = (struct store_state){.applied_index = sql_u64(s, 0),
                                      .applied_term = sql_u64(s, 1),
                                      .last_stamp = sql_u64(s, 2),
                                      .next_cookie = sql_u64(s, 3),
                                      .next_session = sql_u64(s, 4),
                                      .keys = sql_u64(s, 5),
                                      .bytes = sql_u64(s, 6),
                                      .inodes = sql_u64(s, 7),
                                      .fingerprint = sql_u64(s, 8)};
    sql_done(s);
}

void progress_put_state(struct sql *sql, const struct store_state *state)
{
    sql_run(sql, SQL_BOUND(sql, SQL_STATE_PUT, state->applied_index, state->applied_term,
                           state->last_stamp, state->next_cookie, state->next_session, state->keys,
                           state->bytes, state->inodes, state->fingerprint));
}

uint32_t progress_load_level(struct sql *sql)
{
    return (uint32_t)sql_number(sql, SQL_LEVEL_GET, 0, 0);
}

void progress_put_level(struct sql *sql, uint32_t level)
{
    sql_run(sql, SQL_BOUND(sql, SQL_LEVEL_PUT, level));
}

void progress_put_config_checksum(struct sql *sql, uint64_t checksum)
{
    sql_run(sql, SQL_BOUND(sql, SQL_CONFIG_PUT_CHECKSUM, checksum));
}

/* ---- Sessions and results ---- */

uint64_t progress_session_hash(const struct session *session)
{
    const uint64_t fields[] = {session->id, session->incarnation, session->boot, session->lowest};
    return tree_row_hash(TREE_ROW_SESSION, fields, 4, NULL, 0);
}

uint64_t progress_result_hash(const struct session *session, const struct session_result *r)
{
    const uint64_t fields[] = {session->id, r->seq, (uint64_t)(int64_t)r->status, r->ino,
                               r->offset};
    return tree_row_hash(TREE_ROW_RESULT, fields, 5, NULL, 0);
}

void progress_put_session(struct sql *sql, const struct session *session)
{
    sql_run(sql, SQL_BOUND(sql, SQL_PROGRESS_PUT, session->slot, session->id, 0, session->lowest,
                           session->incarnation, session->boot, 0));
}

void progress_put_result(struct sql *sql, const struct session *session,
                         const struct session_result *r)
{
    sql_run(sql, SQL_BOUND(sql, SQL_PROGRESS_PUT, r->slot, session->id, r->seq, session->lowest,
                           (uint64_t)(int64_t)r->status, r->ino, r->offset));
}

void progress_delete(struct sql *sql, uint32_t slot)
{
    sql_run(sql, SQL_BOUND(sql, SQL_PROGRESS_DELETE, slot));
}

sqlite3_stmt *progress_list_sessions(struct sql *sql)
{
    return sql_get(sql, SQL_SESSION_LIST);
}

struct session progress_read_session(sqlite3_stmt *s)
{
    return (struct session){.id = sql_u64(s, 0),
                            .incarnation = sql_u64(s, 1),
                            .boot = sql_u64(s, 2),
                            .lowest = sql_u64(s, 3),
                            .slot = (uint32_t)sql_u64(s, 4)};
}

sqlite3_stmt *progress_list_results(struct sql *sql)
{
    return sql_get(sql, SQL_RESULT_LIST);
}

struct session_result progress_read_result(sqlite3_stmt *s)
{
    return (struct session_result){.seq = sql_u64(s, 1),
                                   .status = (int32_t)(int64_t)sql_u64(s, 2),
                                   .ino = sql_u64(s, 3),
                                   .offset = sql_u64(s, 4),
                                   .slot = (uint32_t)sql_u64(s, 5)};
}

uint64_t progress_session_node(struct sql *sql, uint64_t session)
{
    return sql_number(sql, SQL_SESSION_NODE, session, 0);
}

/* Not through a session_table, which asserts that the rows are sound. */
static uint64_t hash_all(struct sql *sql)
{
    uint64_t sum = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_SESSION_LIST);
    while (sql_step(sql, s)) {
        struct session session = progress_read_session(s);
        sum += progress_session_hash(&session);
    }
    sql_done(s);
    s = sql_get(sql, SQL_RESULT_LIST);
    while (sql_step(sql, s)) {
        struct session_result result = progress_read_result(s);
        sum += progress_result_hash(&(struct session){.id = sql_u64(s, 0)}, &result);
    }
    sql_done(s);
    return sum;
}

const struct table progress_table = {
    .name = "progress",
    .creation = TABLE_WITH_STORE,
    .schema = schema,
    .copy = "DELETE FROM progress;" TABLE_COPY_ALL("progress"),
    .hash_all = hash_all,
};

/* An entry of their own in the list, where released stores have them: after the other tables. */
const struct table progress_views_table = {
    .name = "state",
    .creation = TABLE_WITH_STORE,
    .schema = views,
};
