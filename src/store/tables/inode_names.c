/* SPDX-License-Identifier: MIT */
#include "store/tables/inode_names.h"

#include "store/tables/dentry.h"
#include "store/tables/table.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS names(ino INTEGER NOT NULL, parent INTEGER NOT NULL, "
    "name BLOB NOT NULL, PRIMARY KEY(ino, parent, name)) WITHOUT ROWID;";

/* The row of this inode has the last name that was indexed; at the end, the parent AFTER_ALL. */
#define MARKER_INO "0"
#define AFTER_ALL  "9223372036854775807"

#define PIECE_NAMES "1000"

#define MARKER     "SELECT parent, name FROM names WHERE ino=" MARKER_INO
#define NAMES_LEFT "(parent, name) > (" MARKER ") ORDER BY parent, name "

SQL_STATEMENT(SQL_NAMES_REACHED, "SELECT parent FROM names WHERE ino=" MARKER_INO);
SQL_STATEMENT(SQL_NAMES_BEGIN,
              "INSERT INTO names(ino, parent, name) VALUES(" MARKER_INO ", 0, x'')");
SQL_STATEMENT(SQL_NAMES_ADD,
              "INSERT OR IGNORE INTO names(ino, parent, name) SELECT ino, parent, name "
              "FROM dentry WHERE " NAMES_LEFT "LIMIT " PIECE_NAMES);
SQL_STATEMENT(SQL_NAMES_ADVANCE,
              "UPDATE names SET (parent, name)=(SELECT parent, name FROM (SELECT parent, name "
              "FROM dentry WHERE " NAMES_LEFT "LIMIT 1 OFFSET " PIECE_NAMES " - 1) "
              "UNION ALL SELECT " AFTER_ALL ", x'' LIMIT 1) WHERE ino=" MARKER_INO);
SQL_STATEMENT(SQL_NAME_LIST, "SELECT parent, name FROM names WHERE ino=?1 ORDER BY parent, name");
SQL_STATEMENT(SQL_NAME_PUT, "INSERT OR IGNORE INTO names(ino, parent, name) VALUES(?1,?2,?3)");
SQL_STATEMENT(SQL_NAME_DELETE, "DELETE FROM names WHERE ino=?1 AND parent=?2 AND name=?3");
SQL_STATEMENT(SQL_SCRUB_NAMES,
              "SELECT ino, parent, 0, ino=" MARKER_INO " OR ino=(SELECT ino FROM dentry "
              "WHERE parent=n.parent AND name=n.name) FROM names n "
              "WHERE (ino, parent) > (?1, ?2) ORDER BY ino, parent");
/* SQLite 3.53 would make a join of an EXISTS in the WHERE clause, and sort all rows per step. */
SQL_STATEMENT(SQL_SCRUB_NAMED,
              "SELECT parent, cookie, 0, (parent, name) > (" MARKER ") "
              "OR EXISTS(SELECT 1 FROM names WHERE ino=d.ino AND parent=d.parent AND name=d.name) "
              "FROM dentry d INDEXED BY dentry_order "
              "WHERE (SELECT 1 FROM names WHERE ino=" MARKER_INO ") "
              "AND (parent, cookie) > (?1, ?2) ORDER BY parent, cookie");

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
    sqlite3_stmt *s = SQL_BOUND(t->sql, added ? SQL_NAME_PUT : SQL_NAME_DELETE, ino, parent);
    sql_bind_blob(t->sql, s, 3, name.text, name.bytes);
    sql_run(t->sql, s);
}

sqlite3_stmt *inode_names_query(struct sql *sql, uint64_t ino, bool indexed)
{
    return indexed ? SQL_BOUND(sql, SQL_NAME_LIST, ino) : dentry_table_list_of_inode(sql, ino);
}

sqlite3_stmt *inode_names_list(struct txn *t, uint64_t ino)
{
    inode_names_want(t);
    return inode_names_query(t->sql, ino, t->names == NAMES_ALL);
}

const struct table names_table = {
    .name = "names",
    .schema = schema,
    .copy =
        "INSERT INTO names SELECT " MARKER_INO ", 0, x'' FROM store.names WHERE ino=" MARKER_INO,
    .checks = {{"names", SQL_SCRUB_NAMES}, {"names", SQL_SCRUB_NAMED}},
};
