/* SPDX-License-Identifier: MIT */
#include "store/tables/withheld.h"

#include "store/tables/table.h"

/* `stand_in` is what the name showed when it was withheld; that dentry may have gone since. */
static const char schema[] =
    "CREATE TABLE withheld(ino INTEGER NOT NULL, at INTEGER NOT NULL, entry INTEGER NOT NULL,"
    " effect BLOB NOT NULL, PRIMARY KEY(ino, at));"
    "CREATE TABLE withheld_name(parent INTEGER NOT NULL, name BLOB NOT NULL, ino INTEGER NOT NULL,"
    " cookie INTEGER NOT NULL, stand_in INTEGER, effect BLOB NOT NULL, PRIMARY KEY(parent, name))"
    " WITHOUT ROWID;"
    "CREATE INDEX withheld_name_ino ON withheld_name(ino, cookie);"
    "CREATE INDEX withheld_name_stand_in ON withheld_name(stand_in) WHERE stand_in IS NOT NULL;"
    "CREATE TABLE withheld_dir(ino INTEGER PRIMARY KEY, names INTEGER NOT NULL);";

SQL_STATEMENT(SQL_WITHHELD_EXISTS, "SELECT 1 FROM sqlite_schema WHERE name='withheld'",
              .scans = "sqlite_schema");
SQL_STATEMENT(SQL_WITHHELD_ANY, "SELECT ino FROM withheld LIMIT 1", .scans = "withheld");
SQL_STATEMENT(SQL_WITHHELD_BYTES,
              "SELECT at + length(effect) FROM withheld WHERE ino=?1 ORDER BY at DESC LIMIT 1");
SQL_STATEMENT(SQL_WITHHELD_ADD, "INSERT INTO withheld VALUES(?1,?2,?3,?4)");
SQL_STATEMENT(SQL_WITHHELD_COUNT, "SELECT count(*) FROM withheld WHERE at=0", .scans = "withheld");
SQL_STATEMENT(SQL_WITHHELD_SINCE, "SELECT entry FROM withheld WHERE ino=?1 AND at=0");
SQL_STATEMENT(SQL_WITHHELD_NAMES_SINCE,
              "SELECT min(entry) FROM withheld_name CROSS JOIN withheld USING(ino) "
              "WHERE parent=?1 AND at=0");
SQL_STATEMENT(SQL_WITHHELD_LIST, "SELECT effect FROM withheld WHERE ino=?1 ORDER BY at");
SQL_STATEMENT(SQL_WITHHELD_DELETE, "DELETE FROM withheld WHERE ino=?1");
SQL_STATEMENT(SQL_WITHHELD_NAME_GET,
              "SELECT ino, cookie FROM withheld_name WHERE parent=?1 AND name=?2");
SQL_STATEMENT(SQL_WITHHELD_NAME_PUT,
              "INSERT OR REPLACE INTO withheld_name VALUES(?1,?2,?3,?4,(SELECT ino FROM dentry "
              "WHERE parent=?1 AND name=?2),?5)");
SQL_STATEMENT(SQL_WITHHELD_NAME_DELETE, "DELETE FROM withheld_name WHERE parent=?1 AND name=?2");
SQL_STATEMENT(SQL_WITHHELD_NAMES_LIST,
              "SELECT effect FROM withheld_name WHERE ino=?1 ORDER BY cookie");
SQL_STATEMENT(SQL_WITHHELD_DIR_GET, "SELECT names FROM withheld_dir WHERE ino=?1");
SQL_STATEMENT(SQL_WITHHELD_DIR_PUT, "REPLACE INTO withheld_dir VALUES(?1,?2)");
SQL_STATEMENT(SQL_WITHHELD_DIR_DELETE, "DELETE FROM withheld_dir WHERE ino=?1");
SQL_STATEMENT(SQL_WITHHELD_STAND_INS,
              "SELECT count(*) FROM withheld_name w CROSS JOIN dentry d USING(parent, name) "
              "WHERE stand_in=?1 AND d.ino=?1");

void withheld_create(struct sql *sql)
{
    if (!sql_number(sql, SQL_WITHHELD_EXISTS, 0, 0) && sql->error == 0)
        sql->error = sql_exec(sql, schema);
}

uint64_t withheld_any(struct sql *sql)
{
    return sql_number(sql, SQL_WITHHELD_EXISTS, 0, 0) ? sql_number(sql, SQL_WITHHELD_ANY, 0, 0) : 0;
}

uint64_t withheld_count_files(struct sql *sql)
{
    return sql_number(sql, SQL_WITHHELD_COUNT, 0, 0);
}

/* The effect is the statement's last parameter. */
static void run_with_effect(struct sql *sql, sqlite3_stmt *s, const struct effect *effect)
{
    struct array encoded = {0};
    volume_record_put_effect(&encoded, effect);
    sql_bind_blob(sql, s, sqlite3_bind_parameter_count(s), encoded.data, encoded.bytes);
    sql_run(sql, s);
    array_free(&encoded);
}

static void list_effects(struct sql *sql, const struct sql_statement *which, uint64_t ino,
                         struct array *effects)
{
    sqlite3_stmt *s = SQL_BOUND(sql, which, ino);
    while (sql_step(sql, s)) {
        const void *encoded = sqlite3_column_blob(s, 0);
        array_append(effects, encoded, (size_t)sqlite3_column_bytes(s, 0));
    }
    sql_done(s);
}

/* ---- Effects ---- */

uint64_t withheld_bytes(struct sql *sql, uint64_t ino)
{
    return sql_number(sql, SQL_WITHHELD_BYTES, ino, 0);
}

uint64_t withheld_since(struct sql *sql, uint64_t ino)
{
    return sql_number(sql, SQL_WITHHELD_SINCE, ino, 0);
}

void withheld_add(struct sql *sql, uint64_t index, const struct effect *effect)
{
    uint64_t ino = effect->numbers[0], at = withheld_bytes(sql, ino);
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_WITHHELD_ADD, ino, at, index);
    run_with_effect(sql, s, effect);
}

void withheld_take(struct sql *sql, uint64_t ino, struct array *effects)
{
    list_effects(sql, SQL_WITHHELD_LIST, ino, effects);
    sql_number(sql, SQL_WITHHELD_DELETE, ino, 0);
}

/* ---- Names ---- */

bool withheld_find_name(struct sql *sql, uint64_t parent, struct name name, struct dentry *dentry)
{
    sqlite3_stmt *s = tree_bind_key(sql, SQL_WITHHELD_NAME_GET, parent, name);
    bool found = sql_step(sql, s);
    if (found && dentry)
        *dentry = (struct dentry){.ino = sql_u64(s, 0), .cookie = sql_u64(s, 1)};
    sql_done(s);
    return found;
}

static void count_name(struct sql *sql, uint64_t dir, int sign)
{
    uint64_t names = withheld_count_names(sql, dir) + (uint64_t)sign;
    sql_number(sql, names ? SQL_WITHHELD_DIR_PUT : SQL_WITHHELD_DIR_DELETE, dir, names);
}

void withheld_put_name(struct sql *sql, uint64_t ino, const struct effect *effect)
{
    uint64_t parent = effect->numbers[1];
    if (!withheld_find_name(sql, parent, withheld_name_of(effect), NULL))
        count_name(sql, parent, 1);
    sqlite3_stmt *s = tree_bind_key(sql, SQL_WITHHELD_NAME_PUT, parent, withheld_name_of(effect));
    sql_bind_u64(sql, s, 3, ino);
    sql_bind_u64(sql, s, 4, effect->numbers[2]);
    run_with_effect(sql, s, effect);
}

void withheld_remove_name(struct sql *sql, uint64_t parent, struct name name)
{
    if (!withheld_find_name(sql, parent, name, NULL))
        return;
    count_name(sql, parent, -1);
    sql_run(sql, tree_bind_key(sql, SQL_WITHHELD_NAME_DELETE, parent, name));
}

void withheld_list_names(struct sql *sql, uint64_t ino, struct array *effects)
{
    list_effects(sql, SQL_WITHHELD_NAMES_LIST, ino, effects);
}

uint64_t withheld_count_names(struct sql *sql, uint64_t dir)
{
    return sql_number(sql, SQL_WITHHELD_DIR_GET, dir, 0);
}

uint64_t withheld_names_since(struct sql *sql, uint64_t dir)
{
    return sql_number(sql, SQL_WITHHELD_NAMES_SINCE, dir, 0);
}

uint64_t withheld_count_stand_ins(struct sql *sql, uint64_t ino)
{
    return sql_number(sql, SQL_WITHHELD_STAND_INS, ino, 0);
}

const struct table withheld_table = {
    .name = "withheld",
    .creation = TABLE_ON_DEMAND,
    .schema = schema,
};
