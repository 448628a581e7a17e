/* SPDX-License-Identifier: MIT */
#include "store/tables/inode_names.h"

enum inode_names inode_names_state(struct sql *sql)
{
    enum inode_names state = NAMES_NONE;
    sqlite3_stmt *s = sql_get(sql, SQL_NAMES_REACHED);
    if (sql_step(sql, s))
        state = sql_u64(s, 0) == INT64_MAX ? NAMES_ALL : NAMES_SOME;
    sql_done(s);
    return state;
}

void inode_names_want(struct txn *t)
{
    if (t->names == NAMES_NONE) {
        sql_run(t->sql, sql_get(t->sql, SQL_NAMES_BEGIN));
        t->names = NAMES_SOME;
    }
    t->garbage = t->garbage || t->names == NAMES_SOME;
}

void inode_names_add_some(struct sql *sql)
{
    sql_run(sql, sql_get(sql, SQL_NAMES_ADD));
    sql_run(sql, sql_get(sql, SQL_NAMES_ADVANCE));
}

void inode_names_note(struct txn *t, uint64_t parent, struct name name, uint64_t ino, bool added)
{
    if (t->names == NAMES_NONE)
        return;
    sqlite3_stmt *s = sql_get(t->sql, added ? SQL_NAME_PUT : SQL_NAME_DELETE);
    sql_bind_u64(t->sql, s, 1, ino);
    sql_bind_u64(t->sql, s, 2, parent);
    sql_bind_blob(t->sql, s, 3, name.text, name.bytes);
    sql_run(t->sql, s);
}

sqlite3_stmt *inode_names_list(struct txn *t, uint64_t ino)
{
    inode_names_want(t);
    sqlite3_stmt *s = sql_get(t->sql, t->names == NAMES_ALL ? SQL_NAME_LIST : SQL_DENTRY_OF);
    sql_bind_u64(t->sql, s, 1, ino);
    return s;
}
