/* SPDX-License-Identifier: MIT */
/* The cost of content in database pages, and the migration of an earlier release's table. */
#include "replica.h"

#include <stdio.h>

#include "store/store_state.h"
#include "store/tables/body.h"

#define ROOT STORE_ROOT_INO

enum { CHUNKS = 100, PAGES_OF_CHUNK = 17 };

static uint64_t ino;

static void fill(void)
{
    static char data[STORE_CHUNK_BYTES];
    assert_int_equal(do_put(ROOT, "large", ""), 0);
    ino = result.attr.ino;
    for (unsigned n = 0; n < CHUNKS; n++) {
        memset(data, (int)n, sizeof(data));
        assert_int_equal(do_write(ino, (uint64_t)n * sizeof(data), data, sizeof(data), 0), 0);
    }
}

static int setup(void **state)
{
    int error = harness_setup(state);
    fill();
    return error;
}

static void check_content(void)
{
    static uint8_t data[STORE_CHUNK_BYTES];
    struct store_attr attr;
    size_t got;
    for (unsigned n = 0; n < CHUNKS; n++) {
        uint64_t offset = (uint64_t)n * sizeof(data);
        assert_int_equal(store_read(store, ino, offset, sizeof(data), data, &got, &attr), 0);
        assert_int_equal(got, sizeof(data));
        assert_int_equal(data[0], n);
        assert_memory_equal(data, data + 1, sizeof(data) - 1);
    }
}

/* How many pages a reader with nothing in memory reads for a chunk. */
static int pages_read(void)
{
    struct sql sql;
    int pages, most;
    char path[128];
    snprintf(path, sizeof(path), "%s/store.db", top);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READONLY), 0);
    sqlite3_stmt *s = body_get(&sql, ino, CHUNKS / 3); /* which reads the schema */
    sqlite3_db_release_memory(sql.db);
    sqlite3_db_status(sql.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &most, 1);
    assert_true(sql_step(&sql, s));
    assert_int_equal(sqlite3_column_bytes(s, 1), STORE_CHUNK_BYTES);
    sqlite3_column_blob(s, 1);
    sqlite3_db_status(sql.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &most, 1);
    sql_done(s);
    sql_close(&sql);
    return pages;
}

static void a_chunk_is_found_by_few_pages(void **state)
{
    (void)state;
    assert_in_range(pages_read(), 1, PAGES_OF_CHUNK + 8); /* some are read past the cache */
}

static void a_little_write_in_a_large_file_writes_few_pages(void **state)
{
    (void)state;
    assert_int_equal(store_sync(store), 0);
    assert_int_equal(do_write(ino, 5 * STORE_CHUNK_BYTES + 30000, "little", 6, 0), 0);
    assert_int_equal(store_save(store), 0);
    int before = store->wal_pages;
    assert_int_equal(do_write(ino, 7 * STORE_CHUNK_BYTES + 30000, "little", 6, 0), 0);
    assert_int_equal(store_save(store), 0);
    assert_in_range(store->wal_pages - before, 1, 8);
}

/* Where SQLite before 3.45 stops. */
static void the_store_may_grow_beyond_4_tib(void **state)
{
    (void)state;
    sqlite3_stmt *s;
    sqlite3 *db = store->writer.db;
    assert_int_equal(sqlite3_prepare_v2(db, "PRAGMA max_page_count", -1, &s, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    assert_true(sqlite3_column_int64(s, 0) > 1 << 30);
    sqlite3_finalize(s);
}

static bool has(const char *name)
{
    sqlite3_stmt *s;
    assert_int_equal(sqlite3_prepare_v2(store->writer.db,
                                        "SELECT 1 FROM sqlite_schema WHERE name=?", -1, &s, NULL),
                     SQLITE_OK);
    sqlite3_bind_text(s, 1, name, -1, SQLITE_STATIC);
    bool found = sqlite3_step(s) == SQLITE_ROW;
    sqlite3_finalize(s);
    return found;
}

/* test_garbage_whenever.c changes it meanwhile. */
static void an_old_table_becomes_the_new_one_in_pieces(void **state)
{
    (void)state;
    unsigned pieces = 0;
    uint64_t before = fingerprint();
    store_close(store);
    replica_make_old_body(top, "store.db");
    replica_open(top);
    while (store_has_garbage(store)) {
        assert_int_equal(store_reclaim(store), 0);
        if (pieces++ == 7) {
            assert_true(has("body_before"));
            check_content();
            check_fingerprint();
            harness_reopen();
        }
    }
    assert_true(pieces > CHUNKS / 10);
    assert_false(has("body_before"));
    assert_int_equal(fingerprint(), before);
    check_fingerprint();
    check_content();
    a_chunk_is_found_by_few_pages(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        T(a_chunk_is_found_by_few_pages),
        T(a_little_write_in_a_large_file_writes_few_pages),
        T(the_store_may_grow_beyond_4_tib),
        T(an_old_table_becomes_the_new_one_in_pieces),
    };
    return cmocka_run_group_tests_name("body", tests, NULL, NULL);
}
