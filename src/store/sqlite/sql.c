/* SPDX-License-Identifier: MIT */
/*
 * Numbers are unsigned 64 bits everywhere and are stored as SQLite's signed ones with the same
 * bits. They are only ever compared for equality or known to be below 2^63 (inode numbers, indexes,
 * sequence numbers, cookies).
 */
#include "store/sqlite/sql.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "base/rare.h"
#include "base/report.h"
#include "base/text.h"
#include "base/thread.h"
#include "store/sqlite/vfs.h"
#include "store/sqlite/waiting.h"

SQL_STATEMENT(SQL_BEGIN, "BEGIN");
SQL_STATEMENT(SQL_BEGIN_WRITE, "BEGIN IMMEDIATE");
SQL_STATEMENT(SQL_COMMIT, "COMMIT");
SQL_STATEMENT(SQL_ROLLBACK, "ROLLBACK");
SQL_STATEMENT(SQL_SAVEPOINT, "SAVEPOINT command");
SQL_STATEMENT(SQL_SAVEPOINT_ROLLBACK, "ROLLBACK TO command");
SQL_STATEMENT(SQL_SAVEPOINT_RELEASE, "RELEASE command");
SQL_STATEMENT(SQL_PAGE_COUNT, "PRAGMA page_count");
SQL_STATEMENT(SQL_FREELIST_COUNT, "PRAGMA freelist_count");

/* Written only before main() starts. */
static const struct sql_statement *registered[SQL_MOST_STATEMENTS];
static unsigned registered_count;

void sql_register(struct sql_statement *statement)
{
    assert(registered_count < SQL_MOST_STATEMENTS);
    statement->slot = registered_count++;
    registered[statement->slot] = statement;
}

const struct sql_statement *sql_statement_at(unsigned slot)
{
    return slot < registered_count ? registered[slot] : NULL;
}

int sql_errno(int rc)
{
    switch (rc & 0xff) {
    case SQLITE_FULL:
        return -ENOSPC;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return -EUCLEAN;
    case SQLITE_NOMEM:
        report_fatal("SQLite ran out of memory; raise the memory limit or stop other processes, "
                     "then restart");
    default:
        if (rc == SQLITE_IOERR_SHMLOCK)
            return -EBUSY;
        return rc == SQLITE_IOERR_DATA ? -EUCLEAN : -EIO;
    }
}

int sql_error_of(struct sql *sql, int rc)
{
    int system = (rc & 0xff) == SQLITE_CANTOPEN ? sqlite3_system_errno(sql->db) : 0;
    return system ? -system : sql_errno(rc);
}

static void fail(struct sql *sql, int rc)
{
    if (sql->error == 0)
        sql->error = waiting_is_allowed() ? sql_error_of(sql, sqlite3_extended_errcode(sql->db))
                                          : -EAGAIN;     /* for another thread to find out */
    if (sql->error == -EIO && rc != SQLITE_IOERR_READ && /* which the VFS has reported */
        report_is_due(&sql->reported_us))
        report_error("store: %s (%s)", sqlite3_errmsg(sql->db), sqlite3_errstr(rc));
}

int sql_open(struct sql *sql, const char *path, int flags)
{
    *sql = (struct sql){.is_reader = flags & SQLITE_OPEN_READONLY};
    /* SQLite would take a user's file "file:x" for a URI, and ":memory:" for no file. */
    bool is_relative = *path != '/' && !(flags & (SQLITE_OPEN_URI | SQLITE_OPEN_CREATE));
    struct array name = {0};
    text_append(&name, "%s%s", is_relative ? "./" : "", path);
    int rc = sqlite3_open_v2(name.data, &sql->db,
                             flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, VFS_NAME);
    array_free(&name);
    if (rc == SQLITE_OK) {
        sqlite3_busy_timeout(sql->db, SQL_BUSY_MS);
        return 0;
    }
    int error = sql_error_of(sql, rc);
    sqlite3_close(sql->db);
    sql->db = NULL;
    return error;
}

char *sql_uri_alone(const char *path, const char *vfs)
{
    static const char query[] = "?immutable=1&mode=ro&vfs=";
    char *uri = memory_alloc(sizeof("file:") + 3 * strlen(path) + sizeof(query) + strlen(vfs));
    char *end = stpcpy(uri, "file:");
    for (; *path; path++) /* any byte may have a meaning in a URI */
        end += snprintf(end, sizeof("%00"), "%%%02x", (unsigned char)*path);
    stpcpy(stpcpy(end, query), vfs);
    return uri;
}

int sql_open_alone(struct sql *sql, const char *path)
{
    char *uri = sql_uri_alone(path, VFS_NAME);
    int error = sql_open(sql, uri, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI);
    memory_free(uri);
    return error;
}

static void finalize_statements(struct sql *sql)
{
    for (unsigned i = 0; i < registered_count; i++) {
        sqlite3_finalize(sql->statements[i]);
        sql->statements[i] = nullptr;
    }
}

void sql_close(struct sql *sql)
{
    if (sql->held)
        sql->write_back->end(sql);
    finalize_statements(sql);
    int rc = sqlite3_close(sql->db);
    assert(rc == SQLITE_OK);
    *sql = (struct sql){0};
}

/* SQLite's authorizer. Every action on a table has its name first. */
static int note_table(void *ctx, int, const char *table, const char *, const char *, const char *)
{
    struct sql *sql = ctx;
    if (sql->preparing && table && strcmp(table, sql->write_back->table) == 0)
        *sql->preparing = true;
    return SQLITE_OK;
}

void sql_hold_rows(struct sql *sql, const struct sql_write_back *write_back)
{
    if (!sql->write_back) {
        finalize_statements(sql); /* the authorizer has not seen them */
        sql->write_back = write_back;
        sqlite3_set_authorizer(sql->db, note_table, sql);
    }
    assert(sql->write_back == write_back);
    write_back->begin(sql);
}

static void flush_held(struct sql *sql)
{
    if (sql->held)
        sql->write_back->flush(sql);
}

static int exec(struct sql *sql, const char *text)
{
    int rc = sqlite3_exec(sql->db, text, NULL, NULL, NULL);
    return rc == SQLITE_OK ? 0 : sql_error_of(sql, rc);
}

int sql_exec(struct sql *sql, const char *text)
{
    flush_held(sql);
    return sql->held && sql->error ? sql->error : exec(sql, text);
}

bool sql_applies(const struct sql *sql)
{
    return sql->lock ? thread_holds(sql->lock) : !sql->is_reader;
}

void sql_begin(struct sql *sql, bool write)
{
    sql->error = 0;
    sql_run(sql, sql_get(sql, write ? SQL_BEGIN_WRITE : SQL_BEGIN));
}

bool sql_begin_at_once(struct sql *sql)
{
    sql->error = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_BEGIN_WRITE);
    sqlite3_busy_timeout(sql->db, 0);
    bool begun = sql->error == 0 && sqlite3_step(s) == SQLITE_DONE;
    sqlite3_busy_timeout(sql->db, SQL_BUSY_MS);
    sql_done(s);
    sql->error = 0;
    return begun;
}

int sql_end(struct sql *sql)
{
    sql->check = NULL;
    flush_held(sql);
    if (sql->held)
        sql->write_back->end(sql);
    if (sql->error == 0)
        sql_run(sql, sql_get(sql, SQL_COMMIT));
    int error = sql->error;
    if (error && !sqlite3_get_autocommit(sql->db)) {
        sql->error = 0;
        sql_run(sql, sql_get(sql, SQL_ROLLBACK));
    }
    sql->error = 0;
    return error;
}

/*
 * Dirty pages stay in memory meanwhile. Before 3.50.2, SQLite writes frames without checksums to
 * the write-ahead log after it has rolled back a savepoint within which pages were spilled.
 */
void sql_savepoint(struct sql *sql)
{
    if (sql->error == 0)
        sql->error = exec(sql, "PRAGMA cache_spill=1000000000");
    sql_run(sql, sql_get(sql, SQL_SAVEPOINT));
    if (sql->held)
        sql->write_back->savepoint(sql);
}

void sql_release(struct sql *sql, bool roll_back)
{
    if (roll_back)
        sql_run(sql, sql_get(sql, SQL_SAVEPOINT_ROLLBACK));
    sql_run(sql, sql_get(sql, SQL_SAVEPOINT_RELEASE));
    (void)exec(sql, "PRAGMA cache_spill=1"); /* the default: when the cache is full */
    if (sql->held)
        sql->write_back->release(sql, roll_back);
}

sqlite3_stmt *sql_get(struct sql *sql, const struct sql_statement *which)
{
    debug_assert(!sql->lock || thread_holds(sql->lock));
    if (!sql->db && sql->error == 0) /* a draft's (tables/draft.h) */
        sql->error = -EOPNOTSUPP;
    if (!sql->statements[which->slot] && sql->error == 0) {
        sql->preparing = &sql->uses_held_table[which->slot];
        int rc = sqlite3_prepare_v3(sql->db, which->text, -1, SQLITE_PREPARE_PERSISTENT,
                                    &sql->statements[which->slot], NULL);
        sql->preparing = nullptr;
        if (rc != SQLITE_OK)
            fail(sql, rc);
    }
    if (sql->uses_held_table[which->slot] && !which->knows_held)
        flush_held(sql);
    return sql->statements[which->slot];
}

void sql_bind_u64(struct sql *sql, sqlite3_stmt *s, int at, uint64_t v)
{
    if (sql->error)
        return;
    int rc = sqlite3_bind_int64(s, at, (sqlite3_int64)v);
    assert(rc == SQLITE_OK);
}

sqlite3_stmt *sql_bound(struct sql *sql, const struct sql_statement *which, const uint64_t *numbers,
                        size_t count)
{
    sqlite3_stmt *s = sql_get(sql, which);
    for (size_t i = 0; i < count; i++)
        sql_bind_u64(sql, s, (int)i + 1, numbers[i]);
    return s;
}

void sql_bind_blob(struct sql *sql, sqlite3_stmt *s, int at, const void *data, size_t bytes)
{
    if (sql->error)
        return;
    sql->blob_bytes += bytes;
    /* A NULL pointer would bind NULL, which is not the empty blob. */
    int rc = sqlite3_bind_blob64(s, at, bytes ? data : "", bytes, SQLITE_STATIC);
    assert(rc == SQLITE_OK);
}

/* Not in a database in memory; and what begins or ends a transaction has no parameters. */
static bool may_read_file(struct sql *sql, sqlite3_stmt *s)
{
    const char *path = sqlite3_db_filename(sql->db, "main");
    return path && *path && sqlite3_bind_parameter_count(s) > 0;
}

bool sql_step(struct sql *sql, sqlite3_stmt *s)
{
    if (sql->error == 0 && sql->check)
        sql->error = sql->check(sql->check_ctx);
    if (sql->error)
        return false;
    bool uncached = !waiting_is_allowed() && rare(RARE_UNCACHED_PAGE) && may_read_file(sql, s);
    int rc = uncached ? SQLITE_IOERR_READ : sqlite3_step(s);
    if (rc != SQLITE_ROW && rc != SQLITE_DONE)
        fail(sql, rc);
    return rc == SQLITE_ROW;
}

void sql_done(sqlite3_stmt *s)
{
    if (s)
        sqlite3_reset(s);
}

bool sql_finds(struct sql *sql, sqlite3_stmt *s)
{
    bool found = sql_step(sql, s);
    sql_done(s);
    return found;
}

uint64_t sql_first(struct sql *sql, sqlite3_stmt *s)
{
    uint64_t number = sql_step(sql, s) ? sql_u64(s, 0) : 0;
    sql_done(s);
    return number;
}

void sql_run(struct sql *sql, sqlite3_stmt *s)
{
    bool row = sql_step(sql, s);
    assert(!row);
    sql_done(s);
}

uint64_t sql_number(struct sql *sql, const struct sql_statement *which, uint64_t first,
                    uint64_t second)
{
    const uint64_t parameters[] = {first, second};
    sqlite3_stmt *s = sql_get(sql, which);
    for (int i = 0; i < 2 && i < sqlite3_bind_parameter_count(s); i++)
        sql_bind_u64(sql, s, i + 1, parameters[i]);
    return sql_first(sql, s);
}

uint64_t sql_page_count(struct sql *sql)
{
    flush_held(sql);
    return sql_number(sql, SQL_PAGE_COUNT, 0, 0);
}

uint64_t sql_free_page_count(struct sql *sql)
{
    flush_held(sql);
    return sql_number(sql, SQL_FREELIST_COUNT, 0, 0);
}

uint64_t sql_u64(sqlite3_stmt *s, int column)
{
    return (uint64_t)sqlite3_column_int64(s, column);
}
