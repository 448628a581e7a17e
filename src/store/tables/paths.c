/* SPDX-License-Identifier: MIT */
#include "store/tables/paths.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "store/sqlite/pace.h"
#include "store/store_state.h"
#include "store/waiting.h"

enum { PIECE_NAMES = 1000 };

/* ---- The table ---- */

static void put(struct sql *sql, enum sql_statement how, uint64_t dir, struct name name,
                uint64_t ino)
{
    sqlite3_stmt *s = sql_get(sql, how);
    sql_bind_u64(sql, s, 1, ino);
    sql_bind_u64(sql, s, 2, dir);
    sql_bind_blob(sql, s, 3, name.text, name.bytes);
    sql_run(sql, s);
}

void paths_note(struct txn *t, uint64_t dir, struct name name, uint64_t ino, bool added)
{
    if (t->has_paths)
        put(t->sql, added ? SQL_PATH_PUT : SQL_PATH_DELETE, dir, name, ino);
}

static struct name name_of(const struct path_entry *entry)
{
    return (struct name){.text = entry->text, .bytes = entry->bytes};
}

/* A row that begins with a directory and a name in it. */
static void read_entry(sqlite3_stmt *s, struct path_entry *entry)
{
    entry->dir = sql_u64(s, 0);
    entry->bytes = (uint8_t)sqlite3_column_bytes(s, 1);
    memcpy(entry->text, sqlite3_column_blob(s, 1), entry->bytes);
}

bool paths_next_name(struct sql *sql, uint64_t ino, struct path_entry *entry)
{
    sqlite3_stmt *s = sql_get(sql, SQL_PATH_NEXT);
    sql_bind_u64(sql, s, 1, ino);
    sql_bind_u64(sql, s, 2, entry->dir);
    sql_bind_blob(sql, s, 3, entry->text, entry->bytes);
    bool found = sql_step(sql, s);
    if (found)
        read_entry(s, entry);
    sql_done(s);
    return found;
}

/* ---- Paths ---- */

/* Puts "/name" in front, and its directory above the others. */
static bool add_front(struct path *path, uint64_t dir, struct name name)
{
    if (path->start < name.bytes + 1u)
        return false;
    path->start -= name.bytes;
    memcpy(path->text + path->start, name.text, name.bytes);
    path->text[--path->start] = '/';
    path->dirs[path->dir_count++] = dir;
    return true;
}

bool paths_of_name(struct sql *sql, uint64_t dir, struct name name, struct path *path)
{
    path->dir_count = 0;
    path->start = PATH_MAX - 1;
    path->text[path->start] = '\0';
    bool fits = add_front(path, dir, name);
    while (fits && dir != STORE_ROOT_INO) {
        struct path_entry above = {0};
        fits = paths_next_name(sql, dir, &above) && add_front(path, above.dir, name_of(&above));
        dir = above.dir;
    }
    return fits;
}

/* ---- Finding all of them ---- */

/* Makes the table, empty. Outside a transaction. */
static int begin(struct store *s)
{
    int error = sql_exec(&s->writer, "CREATE TEMP TABLE IF NOT EXISTS path(ino INTEGER NOT NULL,"
                                     " parent INTEGER NOT NULL, name BLOB NOT NULL,"
                                     " PRIMARY KEY(ino, parent, name)) WITHOUT ROWID;"
                                     "DELETE FROM temp.path");
    if (error == 0)
        s->paths = (struct paths){.kept = true};
    return error;
}

/* True: all names are there. */
static bool fill_some(struct sql *sql, struct path_entry *filled)
{
    int count = 0;
    struct path_entry from = *filled;
    sqlite3_stmt *s = sql_get(sql, SQL_PATH_FILL);
    sql_bind_u64(sql, s, 1, from.dir);
    sql_bind_blob(sql, s, 2, from.text, from.bytes);
    sql_bind_u64(sql, s, 3, PIECE_NAMES);
    for (; sql_step(sql, s); count++) {
        read_entry(s, filled);
        put(sql, SQL_PATH_PUT, filled->dir, name_of(filled), sql_u64(s, 2));
    }
    sql_done(s);
    return count < PIECE_NAMES;
}

/* A piece that fails is tried again from where it began. */
static int find_some(struct store *s)
{
    struct path_entry filled = s->paths.filled;
    sql_begin(&s->writer, true);
    bool all = fill_some(&s->writer, &filled);
    int error = sql_end(&s->writer);
    if (error)
        return error;
    s->paths.filled = filled;
    if (all)
        s->events_from = s->saved.applied_index + 1;
    return 0;
}

/*
 * To set temp_store closes the temporary database, which alone gives its memory back. Should that
 * fail, begin() empties the table.
 */
void paths_forget(struct store *s)
{
    if (s->paths.kept)
        (void)sql_exec(&s->writer, "PRAGMA temp_store=FILE; PRAGMA temp_store=MEMORY");
    s->paths.kept = false;
    s->events_from = 0;
}

void paths_forget_unwanted(struct store *s)
{
    if (atomic_load(&s->events_unwanted) && s->paths.kept)
        paths_forget(s);
}

void store_end_events(struct store *s)
{
    atomic_store(&s->events_unwanted, true);
}

/* Under writer_lock. Another caller may have found the last ones meanwhile. */
static int find_some_more(struct store *s)
{
    int error = batch_save_locked(s);
    if (error == 0 && !s->paths.kept)
        error = begin(s);
    if (error == 0 && s->events_from == 0)
        error = find_some(s);
    return error;
}

uint64_t store_events_from(const struct store *s)
{
    return atomic_load(&s->events_from);
}

int store_tell_events(struct store *s, uint64_t *from)
{
    *from = store_events_from(s);
    if (*from && !atomic_load(&s->events_unwanted))
        return 0;
    if (!waiting_is_allowed())
        return -EAGAIN;
    pthread_mutex_lock(&s->writer_lock);
    uint64_t since_us = clock_mono_us();
    atomic_store(&s->events_unwanted, false);
    int error = find_some_more(s);
    *from = s->events_from;
    pthread_mutex_unlock(&s->writer_lock);
    if (*from == 0)
        pace_rest(since_us);
    return error;
}
