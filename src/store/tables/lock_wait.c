/* SPDX-License-Identifier: MIT */
#include "store/tables/lock_wait.h"

#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS lock_wait(ino INTEGER NOT NULL, kind INTEGER NOT NULL, "
    "session INTEGER NOT NULL, owner INTEGER NOT NULL, first INTEGER NOT NULL, "
    "last INTEGER NOT NULL, exclusive INTEGER NOT NULL, pid INTEGER NOT NULL, "
    "waiting INTEGER NOT NULL, place INTEGER NOT NULL, ticket INTEGER NOT NULL, "
    "PRIMARY KEY(ino, kind, waiting, place)) WITHOUT ROWID;"
    "CREATE UNIQUE INDEX IF NOT EXISTS lock_wait_ticket ON lock_wait(session, ticket);"
    "CREATE INDEX IF NOT EXISTS lock_wait_class ON lock_wait(ino, kind, first, last, exclusive, "
    "waiting, place);"
    "CREATE INDEX IF NOT EXISTS lock_wait_owner ON lock_wait(session, owner);";

#define WAIT_COLUMNS LOCK_COLUMNS ", waiting, place, ticket"

#define LATER_IN_CLASS(index)                                                               \
    "SELECT " WAIT_COLUMNS " FROM lock_wait INDEXED BY " index " WHERE ino=?1 AND kind=?2 " \
    "AND first=?3 AND last=?4 AND exclusive=?5 AND waiting=1 AND place>?6"

/* Of a small table of locks. No index has `pid`, so the table itself is read for it. */
#define INDEX_AGREES(table, index, columns)                                          \
    "WITH i AS MATERIALIZED (SELECT " columns " FROM " table " INDEXED BY " index    \
    " ORDER BY " columns "), t AS MATERIALIZED (SELECT " columns ", pid FROM " table \
    " NOT INDEXED) "                                                                 \
    "SELECT 0, 0, 0, (SELECT count(*) FROM i) = (SELECT count(pid) FROM t) "         \
    "AND NOT EXISTS(SELECT " columns " FROM t EXCEPT SELECT * FROM i)"

SQL_STATEMENT(SQL_LOCK_WAIT_ALL,
              "SELECT " WAIT_COLUMNS " FROM lock_wait ORDER BY ino, kind, waiting, place",
              .scans = "lock_wait");
SQL_STATEMENT(SQL_LOCK_WAIT_LIST, "SELECT " WAIT_COLUMNS " FROM lock_wait WHERE ino=?1 AND kind=?2 "
                                  "ORDER BY waiting, place");
SQL_STATEMENT(SQL_LOCK_WAIT_FROM_CLASS,
              "SELECT " WAIT_COLUMNS " FROM lock_wait INDEXED BY lock_wait_class "
              "WHERE ino=?1 AND kind=?2 AND (first, last, exclusive) >= (?3, ?4, ?5) "
              "ORDER BY first, last, exclusive, waiting, place");
SQL_STATEMENT(SQL_LOCK_WAIT_IN_CLASS, LATER_IN_CLASS("lock_wait_class") " ORDER BY place");
SQL_STATEMENT(SQL_LOCK_WAIT_OF_OWNER,
              LATER_IN_CLASS("lock_wait_owner") " AND session=?7 AND owner=?8");
SQL_STATEMENT(SQL_LOCK_WAIT_AT,
              "SELECT 1 FROM lock_wait WHERE ino=?1 AND kind=?2 AND waiting IN (0,1) AND place=?3");
SQL_STATEMENT(SQL_LOCK_WAIT_GET, "SELECT " WAIT_COLUMNS " FROM lock_wait "
                                 "WHERE session=?1 AND ticket BETWEEN ?2 AND ?3 LIMIT 1");
SQL_STATEMENT(SQL_LOCK_WAIT_NEXT_INO,
              "SELECT ino FROM lock_wait WHERE ino>?1 ORDER BY ino LIMIT 1");
SQL_STATEMENT(SQL_LOCK_WAIT_NTH_OF_SESSION,
              "SELECT 1 FROM lock_wait WHERE session=?1" TABLE_SKIPPING);
SQL_STATEMENT(SQL_LOCK_WAIT_PUT,
              "INSERT INTO lock_wait(" WAIT_COLUMNS ") VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11)");
SQL_STATEMENT(SQL_LOCK_WAIT_DELETE, "DELETE FROM lock_wait WHERE session=?1 AND ticket=?2");
SQL_STATEMENT(SQL_SCRUB_LOCK_TICKETS,
              INDEX_AGREES("lock_wait", "lock_wait_ticket",
                           "session, ticket, ino, kind, waiting, place"),
              .scans = "lock_wait i t", .sorts = true);
SQL_STATEMENT(SQL_SCRUB_LOCK_CLASSES,
              INDEX_AGREES("lock_wait", "lock_wait_class",
                           "ino, kind, first, last, exclusive, waiting, place"),
              .scans = "lock_wait i t", .sorts = true);
SQL_STATEMENT(SQL_SCRUB_LOCK_WAIT_OWNERS,
              INDEX_AGREES("lock_wait", "lock_wait_owner",
                           "session, owner, ino, kind, waiting, place"),
              .scans = "lock_wait i t", .sorts = true);

enum { COLUMNS = 11 };

static void get_columns(const struct lock_waiter *w, uint64_t columns[COLUMNS])
{
    const struct lock_row *l = &w->wanted;
    const uint64_t all[COLUMNS] = {l->ino,       l->kind, l->session, l->owner, l->first, l->last,
                                   l->exclusive, l->pid,  w->waiting, w->place, w->ticket};
    for (int i = 0; i < COLUMNS; i++)
        columns[i] = all[i];
}

static uint64_t row_hash(const struct lock_waiter *w)
{
    uint64_t columns[COLUMNS];
    get_columns(w, columns);
    return tree_row_hash(TREE_ROW_LOCK_WAIT, columns, COLUMNS, NULL, 0);
}

void lock_wait_add(struct txn *t, const struct lock_waiter *w)
{
    uint64_t columns[COLUMNS];
    get_columns(w, columns);
    sql_run(t->sql, sql_bound(t->sql, SQL_LOCK_WAIT_PUT, columns, COLUMNS));
    t->state.fingerprint += row_hash(w);
}

void lock_wait_remove(struct txn *t, const struct lock_waiter *w)
{
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_LOCK_WAIT_DELETE, w->wanted.session, w->ticket));
    t->state.fingerprint -= row_hash(w);
}

bool lock_wait_next(struct sql *sql, sqlite3_stmt *s, struct lock_waiter *w)
{
    if (!lock_table_next(sql, s, &w->wanted))
        return false;
    w->waiting = sql_u64(s, 8);
    w->place = sql_u64(s, 9);
    w->ticket = sql_u64(s, 10);
    return true;
}

bool lock_wait_find(struct sql *sql, uint64_t session, uint64_t least, uint64_t most,
                    struct lock_waiter *w)
{
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_LOCK_WAIT_GET, session, least, most);
    bool found = lock_wait_next(sql, s, w);
    sql_done(s);
    return found;
}

bool lock_wait_has_place(struct sql *sql, const struct lock_row *wanted, uint64_t place)
{
    return sql_finds(sql, SQL_BOUND(sql, SQL_LOCK_WAIT_AT, wanted->ino, wanted->kind, place));
}

bool lock_wait_session_has(struct sql *sql, uint64_t session, uint64_t count)
{
    return sql_finds(sql, SQL_BOUND(sql, SQL_LOCK_WAIT_NTH_OF_SESSION, session, 0, count - 1));
}

uint64_t lock_wait_next_inode(struct sql *sql, uint64_t ino)
{
    return sql_number(sql, SQL_LOCK_WAIT_NEXT_INO, ino, 0);
}

sqlite3_stmt *lock_wait_list(struct sql *sql, uint64_t ino, uint64_t kind)
{
    return SQL_BOUND(sql, SQL_LOCK_WAIT_LIST, ino, kind);
}

sqlite3_stmt *lock_wait_list_all(struct sql *sql)
{
    return sql_get(sql, SQL_LOCK_WAIT_ALL);
}

sqlite3_stmt *lock_wait_list_from_class(struct sql *sql, const struct lock_row *l)
{
    return SQL_BOUND(sql, SQL_LOCK_WAIT_FROM_CLASS, l->ino, l->kind, l->first, l->last,
                     l->exclusive);
}

sqlite3_stmt *lock_wait_list_in_class(struct sql *sql, const struct lock_row *l, uint64_t place)
{
    return SQL_BOUND(sql, SQL_LOCK_WAIT_IN_CLASS, l->ino, l->kind, l->first, l->last, l->exclusive,
                     place);
}

sqlite3_stmt *lock_wait_list_of_owner(struct sql *sql, const struct lock_row *l, uint64_t place,
                                      const struct lock_row *owner)
{
    return SQL_BOUND(sql, SQL_LOCK_WAIT_OF_OWNER, l->ino, l->kind, l->first, l->last, l->exclusive,
                     place, owner->session, owner->owner);
}

static uint64_t hash_all(struct sql *sql)
{
    uint64_t sum = 0;
    struct lock_waiter w;
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_WAIT_ALL);
    while (lock_wait_next(sql, s, &w))
        sum += row_hash(&w);
    sql_done(s);
    return sum;
}

const struct table lock_wait_table = {
    .name = "lock_wait",
    .schema = schema,
    .copy = TABLE_COPY_ALL("lock_wait"),
    .hash_all = hash_all,
    .checks = {{"lock_wait_ticket", SQL_SCRUB_LOCK_TICKETS},
               {"lock_wait_class", SQL_SCRUB_LOCK_CLASSES},
               {"lock_wait_owner", SQL_SCRUB_LOCK_WAIT_OWNERS}},
};
