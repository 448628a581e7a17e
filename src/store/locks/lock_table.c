/* SPDX-License-Identifier: MIT */
#include "store/locks/lock_table.h"

static uint64_t row_hash(const struct lock_row *l)
{
    const uint64_t fields[] = {l->ino,   l->kind, l->session,   l->owner,
                               l->first, l->last, l->exclusive, l->pid};
    return tree_row_hash(TREE_ROW_LOCK, fields, 8, NULL, 0);
}

uint64_t lock_table_scrub(struct sql *sql)
{
    uint64_t sum = 0;
    struct lock_row row;
    sqlite3_stmt *s = sql_get(sql, SQL_SCRUB_LOCKS);
    while (lock_table_next(sql, s, &row))
        sum += row_hash(&row);
    sql_done(s);
    return sum;
}

static void bind_key(struct sql *sql, sqlite3_stmt *s, const struct lock_row *l)
{
    sql_bind_u64(sql, s, 1, l->ino);
    sql_bind_u64(sql, s, 2, l->kind);
    sql_bind_u64(sql, s, 3, l->session);
    sql_bind_u64(sql, s, 4, l->owner);
    sql_bind_u64(sql, s, 5, l->first);
}

void lock_table_add(struct txn *t, const struct lock_row *l)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_PUT);
    bind_key(t->sql, s, l);
    sql_bind_u64(t->sql, s, 6, l->last);
    sql_bind_u64(t->sql, s, 7, l->exclusive);
    sql_bind_u64(t->sql, s, 8, l->pid);
    sql_run(t->sql, s);
    t->state.fingerprint += row_hash(l);
}

void lock_table_remove(struct txn *t, const struct lock_row *l)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_DELETE);
    bind_key(t->sql, s, l);
    sql_run(t->sql, s);
    t->state.fingerprint -= row_hash(l);
}

sqlite3_stmt *lock_table_list(struct sql *sql, uint64_t ino, enum lock_kind kind, uint64_t first,
                              uint64_t last)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_LIST);
    sql_bind_u64(sql, s, 1, ino);
    sql_bind_u64(sql, s, 2, kind);
    sql_bind_u64(sql, s, 3, first);
    sql_bind_u64(sql, s, 4, last);
    return s;
}

sqlite3_stmt *lock_table_list_owner(struct sql *sql, uint64_t session, uint64_t owner,
                                    enum lock_kind kind)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_LIST_OWNER);
    sql_bind_u64(sql, s, 1, session);
    sql_bind_u64(sql, s, 2, owner);
    sql_bind_u64(sql, s, 3, kind);
    return s;
}

bool lock_table_next(struct sql *sql, sqlite3_stmt *s, struct lock_row *l)
{
    if (!sql_step(sql, s))
        return false;
    *l = (struct lock_row){.ino = sql_u64(s, 0),
                           .kind = sql_u64(s, 1),
                           .session = sql_u64(s, 2),
                           .owner = sql_u64(s, 3),
                           .first = sql_u64(s, 4),
                           .last = sql_u64(s, 5),
                           .exclusive = sql_u64(s, 6),
                           .pid = sql_u64(s, 7)};
    return true;
}

static bool get_one(struct sql *sql, sqlite3_stmt *s, struct lock_row *found)
{
    bool any = lock_table_next(sql, s, found);
    sql_done(s);
    return any;
}

bool lock_table_find(struct sql *sql, const struct lock_row *like, uint64_t first, uint64_t last,
                     struct lock_row *found)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_GET);
    bind_key(sql, s, like);
    sql_bind_u64(sql, s, 5, last);
    return get_one(sql, s, found) && found->last >= first;
}

bool lock_table_find_session(struct sql *sql, uint64_t session, struct lock_row *found)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_OF_SESSION);
    sql_bind_u64(sql, s, 1, session);
    return get_one(sql, s, found);
}

static bool has_rows(struct sql *sql, enum sql_statement of, uint64_t a, uint64_t b, uint64_t count)
{
    sqlite3_stmt *s = sql_get(sql, of);
    sql_bind_u64(sql, s, 1, a);
    sql_bind_u64(sql, s, 2, b);
    sql_bind_u64(sql, s, 3, count - 1);
    bool any = sql_step(sql, s);
    sql_done(s);
    return any;
}

bool lock_table_is_full(struct sql *sql, const struct lock_row *like)
{
    return has_rows(sql, SQL_LOCK_NTH_OF_FILE, like->ino, like->kind, LOCK_TABLE_PER_FILE) ||
           has_rows(sql, SQL_LOCK_NTH_OF_OWNER, like->session, like->owner, LOCK_TABLE_PER_OWNER);
}
