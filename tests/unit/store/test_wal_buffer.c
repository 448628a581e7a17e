/* SPDX-License-Identifier: MIT */
/* Writes to the write-ahead log are coalesced, and no transaction can tell. */
#include "harness.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "store/sqlite/vfs.h"
#include "store/sqlite/wal.h"

/* A row fills a page. */
#define INSERT(rows)                                                         \
    "WITH n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<" #rows ") " \
    "INSERT INTO t SELECT 1, randomblob(4000) FROM n"

/* So few pages that a transaction spills them into the log before its commit. */
#define SMALL_CACHE "PRAGMA cache_size=10;"

/* ---- Writes in the order of SQLite 3.55, whichever version this is ---- */

static bool pages_come_first;
static const sqlite3_io_methods *real;
static sqlite3_io_methods reordering;
static uint8_t delayed_header[WAL_FRAME_HEADER_BYTES];
static int64_t delayed_at; /* 0: none */
static int64_t passed_at;  /* a header whose page will not follow */

/* To correct a header, SQLite first reads its frame. */
static int note_read(sqlite3_file *file, void *out, int bytes, sqlite3_int64 offset)
{
    passed_at = bytes == WAL_FRAME_BYTES ? offset : 0;
    return real->xRead(file, out, bytes, offset);
}

static int write_page_first(sqlite3_file *file, const void *data, int bytes, sqlite3_int64 offset)
{
    int64_t header_at = delayed_at;
    bool delays = wal_frame_of_header(bytes, offset) >= 0 && offset != passed_at;
    passed_at = header_at ? 0 : offset - WAL_FRAME_HEADER_BYTES;
    delayed_at = delays ? offset : 0;
    if (delays) {
        memcpy(delayed_header, data, sizeof(delayed_header));
        return SQLITE_OK;
    }
    int rc = real->xWrite(file, data, bytes, offset);
    if (rc == SQLITE_OK && header_at)
        rc = real->xWrite(file, delayed_header, sizeof(delayed_header), header_at);
    return rc;
}

static sqlite3_file *log_of(sqlite3 *db)
{
    sqlite3_file *log = nullptr;
    sqlite3_file_control(db, "main", SQLITE_FCNTL_JOURNAL_POINTER, (void *)&log);
    return log;
}

static void reorder_writes(sqlite3_file *log)
{
    real = log->pMethods;
    reordering = *real;
    reordering.xRead = note_read;
    reordering.xWrite = write_page_first;
    log->pMethods = &reordering;
    passed_at = 0;
}

/* ---- Tests ---- */

static void exec(sqlite3 *db, const char *text)
{
    assert_int_equal(sqlite3_exec(db, text, NULL, NULL, NULL), SQLITE_OK);
}

static sqlite3 *open_database(const char *name, const char *settings)
{
    char path[128];
    sqlite3 *db;
    snprintf(path, sizeof(path), "%s/%s", top, name);
    assert_int_equal(
        sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, VFS_NAME), 0);
    sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &(int){VFS_RESERVED_BYTES});
    exec(db, settings);
    exec(db, "PRAGMA synchronous=OFF; PRAGMA journal_mode=WAL; PRAGMA wal_autocheckpoint=0;"
             "CREATE TABLE IF NOT EXISTS t(n, data)");
    if (pages_come_first && sqlite3_libversion_number() < 3055000)
        reorder_writes(log_of(db));
    return db;
}

static int64_t ask(sqlite3 *db, const char *text)
{
    sqlite3_stmt *s;
    assert_int_equal(sqlite3_prepare_v2(db, text, -1, &s, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    int64_t number = sqlite3_column_int64(s, 0);
    sqlite3_finalize(s);
    return number;
}

static void copy_file(const char *from, const char *to)
{
    char path[128], piece[4096];
    snprintf(path, sizeof(path), "%s/%s", top, from);
    FILE *in = fopen(path, "rb");
    snprintf(path, sizeof(path), "%s/%s", top, to);
    FILE *out = fopen(path, "wb");
    assert_true(in && out);
    for (size_t got = sizeof(piece); got == sizeof(piece);) {
        got = fread(piece, 1, sizeof(piece), in);
        assert_int_equal(fwrite(piece, 1, got, out), got);
    }
    fclose(in);
    fclose(out);
}

/* For this connection, and after a kill. */
static void expect_sum(sqlite3 *db, int64_t sum)
{
    assert_int_equal(ask(db, "SELECT total(n) FROM t"), sum);
    copy_file("a.db", "killed.db");
    copy_file("a.db-wal", "killed.db-wal");
    sqlite3 *killed = open_database("killed.db", "");
    assert_int_equal(ask(killed, "SELECT total(n) FROM t"), sum);
    assert_int_equal(ask(killed, "SELECT integrity_check='ok' FROM pragma_integrity_check"), 1);
    sqlite3_close(killed);
}

static uint64_t write_calls(void)
{
    char text[512] = "";
    FILE *f = fopen("/proc/thread-self/io", "r");
    assert_non_null(f);
    assert_true(fread(text, 1, sizeof(text) - 1, f) > 0);
    fclose(f);
    const char *field = strstr(text, "syscw:");
    assert_non_null(field);
    return strtoull(field + strlen("syscw:"), NULL, 10);
}

/* As the store's small and large transactions, and the history's. */
static void in_each_mode(void (*test)(sqlite3 *db))
{
    const char *const modes[] = {"", SMALL_CACHE, SMALL_CACHE "PRAGMA locking_mode=EXCLUSIVE"};
    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
        sqlite3 *db = open_database("a.db", modes[i]);
        exec(db, "DELETE FROM t");
        test(db);
        sqlite3_close(db);
    }
}

static void a_mib_takes_few_calls(void **state)
{
    (void)state;
    sqlite3 *db = open_database("a.db", SMALL_CACHE);
    exec(db, INSERT(300) "; DELETE FROM t; PRAGMA wal_checkpoint(RESTART)"); /* to be overwritten */
    uint64_t before = write_calls();
    exec(db, INSERT(256));
    assert_in_range(write_calls() - before, 1, 16);
    expect_sum(db, 256);
    sqlite3_close(db);
}

/* SQLite reads such frames back, overwrites them in place, and rewrites their headers. */
static void change_spilled_pages(sqlite3 *db)
{
    exec(db, "BEGIN;" INSERT(25) "; UPDATE t SET n=2;" INSERT(50) "; UPDATE t SET n=n+1; COMMIT");
    expect_sum(db, 25 * 3 + 50 * 2);
}

static void a_transaction_changes_what_it_has_spilled(void **state)
{
    (void)state;
    in_each_mode(change_spilled_pages);
}

static void roll_back(sqlite3 *db)
{
    exec(db, "BEGIN;" INSERT(25) "; ROLLBACK");
    expect_sum(db, 0);
    exec(db, "BEGIN;" INSERT(25) "; ROLLBACK; PRAGMA wal_checkpoint(TRUNCATE);" INSERT(3));
    expect_sum(db, 3);
}

static void a_rollback_leaves_nothing(void **state)
{
    (void)state;
    in_each_mode(roll_back);
}

static void frames_that_were_rolled_back_overwrite_no_later_commit(void **state)
{
    (void)state;
    sqlite3 *db = open_database("a.db", SMALL_CACHE), *other = open_database("a.db", "");
    exec(db, "BEGIN;" INSERT(25) "; ROLLBACK");
    exec(other, INSERT(40));
    exec(db, INSERT(1));
    expect_sum(other, 41);
    sqlite3_close(other);
    sqlite3_close(db);
}

/* The log may grow to each length in turn, until the transaction fits. */
static void run_out_of_room(sqlite3 *db)
{
    struct rlimit unlimited;
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &unlimited), 0);
    int rc = SQLITE_IOERR, failures = -1;
    exec(db, "PRAGMA temp_store=MEMORY; PRAGMA wal_checkpoint(TRUNCATE)");
    for (rlim_t bytes = 100; rc != SQLITE_OK; bytes += 4000, failures++) {
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){bytes, unlimited.rlim_max}), 0);
        rc = sqlite3_exec(db, "BEGIN;" INSERT(40) "; UPDATE t SET n=2; COMMIT", NULL, NULL, NULL);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &unlimited), 0);
        if (!sqlite3_get_autocommit(db))
            exec(db, "ROLLBACK");
        expect_sum(db, rc == SQLITE_OK ? 80 : 0);
    }
    assert_true(failures >= 40);
}

static void a_failed_write_fails_the_transaction(void **state)
{
    (void)state;
    in_each_mode(run_out_of_room);
}

/* Its checksum is outdated until the commit, and so must not be checked. */
static void the_last_frame_is_overwritten_and_read(void **state)
{
    (void)state;
    uint8_t header[WAL_FRAME_HEADER_BYTES] = {[8] = 1}, page[VFS_PAGE_BYTES] = {1};
    sqlite3 *db = open_database("a.db", "");
    sqlite3_file *log = log_of(db);
    sqlite3_int64 at;
    assert_int_equal(log->pMethods->xFileSize(log, &at), SQLITE_OK);
    const sqlite3_int64 page_at = at + WAL_FRAME_HEADER_BYTES;
    assert_int_equal(log->pMethods->xWrite(log, header, sizeof(header), at), SQLITE_OK);
    assert_int_equal(log->pMethods->xWrite(log, page, sizeof(page), page_at), SQLITE_OK);
    page[0] = 2;
    assert_int_equal(log->pMethods->xWrite(log, page, sizeof(page), page_at), SQLITE_OK);
    page[0] = 0;
    assert_int_equal(log->pMethods->xRead(log, page, sizeof(page), page_at), SQLITE_OK);
    assert_int_equal(page[0], 2);
    sqlite3_close(db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, harness_setup, harness_teardown)
        T(a_mib_takes_few_calls),
        T(a_transaction_changes_what_it_has_spilled),
        T(a_rollback_leaves_nothing),
        T(frames_that_were_rolled_back_overwrite_no_later_commit),
        T(a_failed_write_fails_the_transaction),
        T(the_last_frame_is_overwritten_and_read),
    };
    int failures = cmocka_run_group_tests_name("wal_buffer", tests, NULL, NULL);
    pages_come_first = true;
    return failures + cmocka_run_group_tests_name("wal_buffer, pages first", tests, NULL, NULL);
}
