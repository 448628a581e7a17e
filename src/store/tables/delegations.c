/* SPDX-License-Identifier: MIT */
#include "store/tables/delegations.h"

#include "store/tables/table.h"
#include "store/tables/volumes.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS delegation(volume INTEGER NOT NULL, node INTEGER NOT NULL, "
    "number INTEGER NOT NULL, landed INTEGER NOT NULL, state INTEGER NOT NULL, "
    "recaller INTEGER NOT NULL, PRIMARY KEY(volume, node)) WITHOUT ROWID;";

SQL_STATEMENT(SQL_DELEGATION_GET, "SELECT * FROM delegation WHERE volume=?1 AND node=?2");
SQL_STATEMENT(SQL_DELEGATION_RUNNING, "SELECT * FROM delegation WHERE volume=?1 AND state<>?2");
SQL_STATEMENT(SQL_DELEGATION_ENDED,
              "SELECT max(number) FROM delegation WHERE volume=?1 AND state=?2");
SQL_STATEMENT(SQL_DELEGATION_NEXT,
              "SELECT * FROM delegation WHERE (volume, node)>(?1,?2) ORDER BY volume, node");
SQL_STATEMENT(SQL_DELEGATION_PUT, "REPLACE INTO delegation VALUES(?1,?2,?3,?4,?5,?6)");
SQL_STATEMENT(SQL_DELEGATION_DELETE, "DELETE FROM delegation WHERE volume=?1 AND node=?2");

static uint64_t row_hash(const struct store_delegation *d)
{
    const uint64_t fields[] = {d->volume, d->node, d->number, d->landed, d->state, d->recaller};
    return tree_row_hash(TREE_ROW_DELEGATION, fields, sizeof(fields) / sizeof(fields[0]), NULL, 0);
}

static bool read_first(struct sql *sql, sqlite3_stmt *s, struct store_delegation *row)
{
    const bool found = sql_step(sql, s);
    *row = (struct store_delegation){0};
    if (found)
        *row = (struct store_delegation){.volume = (uint32_t)sql_u64(s, 0),
                                         .node = sql_u64(s, 1),
                                         .number = sql_u64(s, 2),
                                         .landed = sql_u64(s, 3),
                                         .state = (enum store_delegation_state)sql_u64(s, 4),
                                         .recaller = sql_u64(s, 5)};
    sql_done(s);
    return found;
}

bool delegations_read(struct sql *sql, uint32_t volume, uint64_t node, struct store_delegation *row)
{
    return read_first(sql, SQL_BOUND(sql, SQL_DELEGATION_GET, volume, node), row);
}

bool delegations_read_running(struct sql *sql, uint32_t volume, struct store_delegation *row)
{
    return read_first(sql, SQL_BOUND(sql, SQL_DELEGATION_RUNNING, volume, STORE_DELEGATION_ENDED),
                      row);
}

uint64_t delegations_last_ended(struct sql *sql, uint32_t volume)
{
    return sql_number(sql, SQL_DELEGATION_ENDED, volume, STORE_DELEGATION_ENDED);
}

bool delegations_read_next(struct sql *sql, struct store_delegation *row)
{
    return read_first(sql, SQL_BOUND(sql, SQL_DELEGATION_NEXT, row->volume, row->node), row);
}

static void subtract_row(struct txn *t, uint32_t volume, uint64_t node)
{
    struct store_delegation before;
    if (delegations_read(t->sql, volume, node, &before))
        t->state.fingerprint -= row_hash(&before);
    volumes_note_buffering(t, volume);
}

void delegations_put(struct txn *t, const struct store_delegation *row)
{
    subtract_row(t, row->volume, row->node);
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_DELEGATION_PUT, row->volume, row->node, row->number,
                              row->landed, row->state, row->recaller));
    t->state.fingerprint += row_hash(row);
    t->has_delegations = true;
}

void delegations_remove(struct txn *t, uint32_t volume, uint64_t node)
{
    subtract_row(t, volume, node);
    sql_number(t->sql, SQL_DELEGATION_DELETE, volume, node);
}

static uint64_t hash_all(struct sql *sql)
{
    uint64_t sum = 0;
    for (struct store_delegation row = {0}; delegations_read_next(sql, &row);)
        sum += row_hash(&row);
    return sum;
}

const struct table delegation_table = {
    .name = "delegation",
    .schema = schema,
    .copy = TABLE_COPY_ALL("delegation"),
    .hash_all = hash_all,
};
