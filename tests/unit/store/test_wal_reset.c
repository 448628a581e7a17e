/* SPDX-License-Identifier: MIT */
/* A checkpoint that overlaps a reset of the write-ahead log (WAL) loses no transaction. */
#include "lone.h"

#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "store/sqlite/vfs.h"
#include "store/store_state.h"

/* The WAL index (sqlite.org/walformat.html): two copies of the header, then nBackfill. */
enum { REGION_BYTES = 32768, HEADER_BYTES = 48, BACKFILLED_AT = 2 * HEADER_BYTES };

static sqlite3 *writer, *checkpointer;
static sqlite3_io_methods real, hooked;
static uint8_t *second_header, newer_header[HEADER_BYTES];
static enum { IDLE, ARMED, STALE } stage;

static void exec(sqlite3 *db, const char *sql)
{
    assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
}

static sqlite3 *open_database(void)
{
    char path[128];
    sqlite3 *db;
    int reserved = VFS_RESERVED_BYTES;
    snprintf(path, sizeof(path), "%s/race.db", top);
    assert_int_equal(
        sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, VFS_NAME), 0);
    sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    exec(db, "PRAGMA journal_mode=WAL; PRAGMA wal_autocheckpoint=0; PRAGMA synchronous=OFF");
    return db;
}

static sqlite3_file *file_of(sqlite3 *db)
{
    sqlite3_file *file;
    assert_int_equal(sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file), 0);
    return file;
}

static uint8_t *wal_index(sqlite3 *db)
{
    void volatile *region;
    sqlite3_file *file = file_of(db);
    assert_int_equal(file->pMethods->xShmMap(file, 0, REGION_BYTES, 0, &region), SQLITE_OK);
    return (uint8_t *)region;
}

/*
 * The writer must run just after the checkpoint has read both copies of the header, but SQLite
 * calls the VFS only between the two. So it runs there, and the old second copy is shown until the
 * checkpoint's next call.
 */
static void write_after_header_is_read(sqlite3_file *file)
{
    uint8_t older_header[HEADER_BYTES];
    real.xShmBarrier(file);
    if (stage != ARMED)
        return;
    memcpy(older_header, second_header, HEADER_BYTES);
    exec(writer, "UPDATE a SET value='new'");
    memcpy(newer_header, second_header, HEADER_BYTES);
    memcpy(second_header, older_header, HEADER_BYTES);
    stage = STALE;
}

static int lock_with_current_header(sqlite3_file *file, int first, int count, int flags)
{
    if (stage == STALE) {
        memcpy(second_header, newer_header, HEADER_BYTES);
        stage = IDLE;
    }
    return real.xShmLock(file, first, count, flags);
}

/* The number of frames in the WAL. */
static int checkpoint(void)
{
    int pages, copied;
    assert_int_equal(
        sqlite3_wal_checkpoint_v2(checkpointer, "main", SQLITE_CHECKPOINT_PASSIVE, &pages, &copied),
        SQLITE_OK);
    return pages;
}

static void assert_value(sqlite3 *db, const char *query, const char *want)
{
    sqlite3_stmt *s;
    assert_int_equal(sqlite3_prepare_v2(db, query, -1, &s, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    assert_string_equal((const char *)sqlite3_column_text(s, 0), want);
    sqlite3_finalize(s);
}

static void a_write_during_a_checkpoint_of_a_copied_wal_is_kept(void **state)
{
    (void)state;
    writer = open_database();
    exec(writer, "CREATE TABLE a(value); CREATE TABLE b(value); CREATE TABLE filler(value);"
                 "INSERT INTO a VALUES('old'); INSERT INTO b VALUES('old');"
                 "INSERT INTO filler VALUES(zeroblob(100000))");
    checkpointer = open_database();
    int pages = checkpoint();

    sqlite3_file *file = file_of(checkpointer);
    second_header = wal_index(writer) + HEADER_BYTES;
    hooked = real = *file->pMethods;
    hooked.xShmBarrier = write_after_header_is_read;
    hooked.xShmLock = lock_with_current_header;
    file->pMethods = &hooked;
    stage = ARMED;
    assert_int_equal(checkpoint(), pages); /* it has not seen the write */
    assert_int_equal(stage, IDLE);

    exec(writer, "UPDATE b SET value='new'; INSERT INTO filler VALUES(zeroblob(200000))");
    checkpoint();
    exec(writer, "INSERT INTO filler VALUES(1)");
    assert_in_range(checkpoint(), 1, 5); /* between checkpoints the WAL is still reset */
    sqlite3_close(checkpointer);
    sqlite3_close(writer);

    writer = open_database();
    assert_value(writer, "SELECT value FROM a", "new");
    assert_value(writer, "SELECT value FROM b", "new");
    assert_value(writer, "PRAGMA integrity_check", "ok");
    sqlite3_close(writer);
}

static void count(void *ctx)
{
    ++*(atomic_int *)ctx;
}

static void more_frames_copied_than_written_is_corruption(void **state)
{
    (void)state;
    static atomic_int reports;
    char value[100000] = "";
    const uint32_t backfilled = 20;
    harness_reopen();
    store->options.ctx = &reports;
    store->options.on_wal_corruption = count;
    uint64_t durable = store_durable_index(store);
    assert_int_equal(do_put(STORE_ROOT_INO, "first", "value"), 0);
    assert_true(store->wal_pages < (int)backfilled);
    memcpy(wal_index(store->writer.db) + BACKFILLED_AT, &backfilled, sizeof(backfilled));
    assert_int_equal(checkpoint_all(store->checkpoint), -EUCLEAN);

    /* The counts look right again, but a checkpoint would skip the first frames. */
    memset(value, 'v', sizeof(value) - 1);
    lone_seq = LONE_FIRST_SEQ;
    assert_int_equal(apply_by(apply_saved, put_of("second", value)), 0);
    assert_true(store->wal_pages > (int)backfilled);
    assert_int_equal(checkpoint_all(store->checkpoint), -EUCLEAN);
    assert_int_equal(reports, 1);
    assert_int_equal(store_durable_index(store), durable);

    struct store_options options;
    char why[STORE_WHY_BYTES];
    store_close(store);
    harness_open_options(&options, top, false);
    assert_int_equal(store_open(&options, &store, why), -EUCLEAN);
    snprintf(value, sizeof(value), "%s/" STORE_CORRUPT_MARKER, top);
    assert_int_equal(unlink(value), 0);
    assert_int_equal(store_open(&options, &store, why), 0); /* for the teardown */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_write_during_a_checkpoint_of_a_copied_wal_is_kept,
                                        harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(more_frames_copied_than_written_is_corruption,
                                        harness_setup, harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
