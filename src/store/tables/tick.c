/* SPDX-License-Identifier: MIT */
#include "store/tables/tick.h"

#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS tick(log_index INTEGER PRIMARY KEY, elapsed INTEGER NOT NULL);";

SQL_STATEMENT(SQL_TICK_LIST, "SELECT log_index, elapsed FROM tick ORDER BY log_index DESC",
              .scans = "tick");
SQL_STATEMENT(SQL_TICK_PUT, "INSERT INTO tick(log_index, elapsed) VALUES(?1,?2)");
SQL_STATEMENT(SQL_TICK_DELETE, "DELETE FROM tick WHERE log_index=?1");

static uint64_t row_hash(const struct store_tick *tick)
{
    const uint64_t fields[] = {tick->index, tick->elapsed_us};
    return tree_row_hash(TREE_ROW_TICK, fields, 2, NULL, 0);
}

uint32_t tick_table_read(struct sql *sql, struct store_tick ticks[STORE_TICKS])
{
    uint32_t count = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_TICK_LIST);
    while (count < STORE_TICKS && sql_step(sql, s))
        ticks[count++] = (struct store_tick){.index = sql_u64(s, 0), .elapsed_us = sql_u64(s, 1)};
    sql_done(s);
    return count;
}

void tick_table_add(struct txn *t, const struct store_tick *tick)
{
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_TICK_PUT, tick->index, tick->elapsed_us));
    t->state.fingerprint += row_hash(tick);
}

void tick_table_remove(struct txn *t, const struct store_tick *tick)
{
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_TICK_DELETE, tick->index));
    t->state.fingerprint -= row_hash(tick);
}

static uint64_t hash_all(struct sql *sql)
{
    struct store_tick ticks[STORE_TICKS];
    uint64_t sum = 0;
    for (uint32_t i = 0, count = tick_table_read(sql, ticks); i < count; i++)
        sum += row_hash(&ticks[i]);
    return sum;
}

const struct table tick_table = {
    .name = "tick",
    .schema = schema,
    .copy = TABLE_COPY_ALL("tick"),
    .hash_all = hash_all,
};
