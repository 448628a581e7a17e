/* SPDX-License-Identifier: MIT */
#include "store/tables/paths.h"

#include <string.h>

#include "store/tables/dentry.h"
#include "store/tables/table.h"

static const char schema[] =
    "CREATE TEMP TABLE IF NOT EXISTS path(ino INTEGER NOT NULL, parent INTEGER NOT NULL,"
    " name BLOB NOT NULL, PRIMARY KEY(ino, parent, name)) WITHOUT ROWID";

SQL_STATEMENT(SQL_PATH_NEXT,
              "SELECT parent, name FROM temp.path WHERE ino=?1 AND (parent, name) > (?2, ?3) "
              "ORDER BY parent, name LIMIT 1");
SQL_STATEMENT(SQL_PATH_PUT, "INSERT OR IGNORE INTO temp.path(ino, parent, name) VALUES(?1,?2,?3)");
SQL_STATEMENT(SQL_PATH_DELETE, "DELETE FROM temp.path WHERE ino=?1 AND parent=?2 AND name=?3");

enum { PIECE_NAMES = 1000 };

/* ---- The table ---- */

int paths_create(struct sql *sql)
{
    int error = sql_exec(sql, schema);
    return error ? error : sql_exec(sql, "DELETE FROM temp.path");
}

static void put(struct sql *sql, const struct sql_statement *how, uint64_t dir, struct name name,
                uint64_t ino)
{
    sqlite3_stmt *s = SQL_BOUND(sql, how, ino, dir);
    sql_bind_blob(sql, s, 3, name.text, name.bytes);
    sql_run(sql, s);
}

void paths_note(struct txn *t, uint64_t dir, struct name name, uint64_t ino, bool added)
{
    if (t->paths != PATHS_NONE)
        put(t->sql, added ? SQL_PATH_PUT : SQL_PATH_DELETE, dir, name, ino);
}

static struct name name_of(const struct store_name *entry)
{
    return (struct name){.text = entry->text, .bytes = entry->bytes};
}

/* A row that begins with a directory and a name in it. */
static void read_entry(sqlite3_stmt *s, struct store_name *entry)
{
    entry->dir = sql_u64(s, 0);
    entry->bytes = (uint8_t)sqlite3_column_bytes(s, 1);
    memcpy(entry->text, sqlite3_column_blob(s, 1), entry->bytes);
    entry->text[entry->bytes] = '\0';
}

bool paths_next_name(struct sql *sql, uint64_t ino, struct store_name *entry)
{
    sqlite3_stmt *s = SQL_BOUND(sql, SQL_PATH_NEXT, ino);
    sql_bind_u64(sql, s, 2, entry->dir ? entry->dir : STORE_ROOT_INO); /* skips DENTRY_NOWHERE */
    sql_bind_blob(sql, s, 3, entry->text, entry->bytes);
    bool found = sql_step(sql, s);
    if (found)
        read_entry(s, entry);
    sql_done(s);
    return found;
}

/* ---- Paths ---- */

/* Puts "/name" in front, and its directory above the others. */
static bool add_front(struct path *path, const struct store_name *name)
{
    if (path->start < name->bytes + 1u)
        return false;
    path->start -= name->bytes;
    memcpy(path->text + path->start, name->text, name->bytes);
    path->text[--path->start] = '/';
    path->dirs[path->dir_count++] = name->dir;
    return true;
}

static void clear_path(struct path *path)
{
    path->lookups = 0;
    path->dir_count = 0;
    path->start = PATH_MAX - 1;
    path->text[path->start] = '\0';
}

/* Puts the path of event->dirs[level] in front. */
static bool add_known(struct path *path, const struct store_event *event, uint32_t level)
{
    const char *end = strrchr(event->path, '/');
    for (uint32_t i = 0; i < level; i++)
        end = memrchr(event->path, '/', (size_t)(end - event->path));
    uint32_t bytes = (uint32_t)(end - event->path), dirs = event->dir_count - level - 1;
    if (path->start < bytes)
        return false;
    path->start -= bytes;
    memcpy(path->text + path->start, event->path, bytes);
    memcpy(path->dirs + path->dir_count, event->dirs + level + 1, dirs * sizeof(*path->dirs));
    path->dir_count += dirs;
    return true;
}

/* A walk of a tree goes on below the previous name's directory, or has just left it. */
static bool add_dirs(struct sql *sql, uint64_t dir, const struct store_event *previous,
                     struct path *path)
{
    while (dir != STORE_ROOT_INO) {
        struct store_name above = {0};
        for (uint32_t level = 0; previous && level < 2 && level < previous->dir_count; level++)
            if (previous->dirs[level] == dir)
                return add_known(path, previous, level);
        path->lookups++;
        if (!paths_next_name(sql, dir, &above) || !add_front(path, &above))
            return false;
        dir = above.dir;
    }
    return true;
}

bool paths_of_name(struct sql *sql, const struct store_name *name,
                   const struct store_event *previous, struct path *path)
{
    clear_path(path);
    return add_front(path, name) && add_dirs(sql, name->dir, previous, path);
}

bool paths_of_dir(struct sql *sql, uint64_t dir, struct path *path)
{
    clear_path(path);
    return add_dirs(sql, dir, NULL, path);
}

/* ---- Filling ---- */

bool paths_fill_some(struct sql *sql, struct store_name *filled)
{
    int count = 0;
    struct store_name from = *filled;
    sqlite3_stmt *s = dentry_table_list_after(sql, &from, PIECE_NAMES);
    for (; sql_step(sql, s); count++) {
        read_entry(s, filled);
        put(sql, SQL_PATH_PUT, filled->dir, name_of(filled), sql_u64(s, 2));
    }
    sql_done(s);
    return count < PIECE_NAMES;
}

const struct table path_table = {
    .name = "path",
    .creation = TABLE_ON_DEMAND,
    .schema = schema,
};
