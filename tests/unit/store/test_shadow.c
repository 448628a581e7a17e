/* SPDX-License-Identifier: MIT */
/* A shadow keeps its state while checkpoints overwrite the database, and blocks none of them. */
#include "harness.h"

#include <pthread.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "store/sqlite/shadow.h"
#include "store/store_state.h"

enum { CHUNKS = 8, FILE_BYTES = CHUNKS * STORE_CHUNK_BYTES };

static const atomic_bool never;
static atomic_bool is_full; /* for the files of shadows, which have no name */

ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    struct stat st;
    if (is_full && fstat(fd, &st) == 0 && st.st_nlink == 0) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_pwrite64, fd, data, bytes, offset);
}

static void fill(uint64_t ino, char letter)
{
    static char data[FILE_BYTES];
    memset(data, letter, sizeof(data));
    assert_int_equal(do_write(ino, 0, data, sizeof(data), 0), 0);
}

static uint64_t make_file(const char *name, char letter)
{
    assert_int_equal(do_put(STORE_ROOT_INO, name, ""), 0);
    uint64_t ino = result.attr.ino;
    fill(ino, letter);
    return ino;
}

static struct shadow *open_shadow(void)
{
    struct shadow *shadow;
    assert_int_equal(checkpoint_open_shadow(store->checkpoint, &never, &shadow), 0);
    return shadow;
}

/* How many bytes of content are this letter, or a negative errno. */
static int count_letter(const struct shadow *shadow, char letter)
{
    struct sql sql;
    sqlite3_stmt *s = NULL;
    int count = 0;
    assert_int_equal(sql_open(&sql, shadow_uri(shadow), SQLITE_OPEN_READONLY | SQLITE_OPEN_URI), 0);
    int rc = sqlite3_prepare_v2(sql.db, "SELECT data FROM body", -1, &s, NULL);
    while (s && (rc = sqlite3_step(s)) == SQLITE_ROW) {
        const char *data = sqlite3_column_blob(s, 0);
        for (int i = sqlite3_column_bytes(s, 0); i-- > 0;)
            count += data[i] == letter;
    }
    sqlite3_finalize(s);
    sql_close(&sql);
    return rc == SQLITE_DONE ? count : sql_errno(rc);
}

static void close_shadow(struct shadow *shadow)
{
    assert_int_equal(checkpoint_close_shadow(store->checkpoint, shadow, 0), 0);
}

static void each_keeps_its_state_while_the_wal_is_reset(void **state)
{
    (void)state;
    uint64_t ino = make_file("file", 'a');
    struct shadow *first = open_shadow();
    fill(ino, 'b');
    make_file("new", 'b');
    struct shadow *second = open_shadow();
    for (const char *letter = "cde"; *letter; letter++) {
        fill(ino, *letter);
        assert_true(store->wal_pages < 2 * FILE_BYTES / 4096);
        assert_int_equal(store_sync(store), 0);
        assert_int_equal(store_durable_index(store), store_applied_index(store));
    }
    assert_int_equal(count_letter(first, 'a'), FILE_BYTES);
    assert_int_equal(count_letter(first, 'b'), 0);
    close_shadow(first);
    assert_int_equal(count_letter(second, 'b'), 2 * FILE_BYTES);
    close_shadow(second);
}

static void deleted_content_stays_in_it(void **state)
{
    (void)state;
    make_file("file", 'a');
    struct shadow *shadow = open_shadow();
    assert_int_equal(do_unlink(STORE_ROOT_INO, "file", root_user), 0);
    make_file("in its pages", 'b');
    assert_int_equal(store_sync(store), 0);
    assert_int_equal(count_letter(shadow, 'a'), FILE_BYTES);
    close_shadow(shadow);
}

static void without_space_it_fails_and_the_checkpoint_does_not(void **state)
{
    (void)state;
    uint64_t ino = make_file("file", 'a');
    struct shadow *shadow = open_shadow();
    fill(ino, 'b');
    is_full = true;
    int status = store_sync(store);
    is_full = false;
    assert_int_equal(status, 0);
    assert_int_equal(count_letter(shadow, 'b'), -EIO);
    assert_int_equal(checkpoint_close_shadow(store->checkpoint, shadow, -EIO), -ENOSPC);
}

/* Begins a read transaction, and then a change that no checkpoint can move before that ends. */
static void block_checkpoints(struct sql *reader, uint64_t ino, char letter)
{
    assert_int_equal(sql_open(reader, store->path, SQLITE_OPEN_READONLY), 0);
    assert_int_equal(sql_exec(reader, "BEGIN; SELECT 1 FROM meta"), 0);
    fill(ino, letter);
}

static void the_wait_for_one_can_be_cancelled(void **state)
{
    (void)state;
    struct sql reader;
    struct shadow *shadow;
    const atomic_bool cancel = true;
    block_checkpoints(&reader, make_file("file", 'a'), 'b');
    assert_int_equal(checkpoint_open_shadow(store->checkpoint, &cancel, &shadow), -ECANCELED);
    sql_close(&reader);
    shadow = open_shadow();
    assert_int_equal(count_letter(shadow, 'b'), FILE_BYTES);
    close_shadow(shadow);
}

static atomic_bool stops;

static void *read_shadows(void *arg)
{
    bool *is_whole = arg;
    for (int i = 0; i < 10; i++) {
        struct shadow *shadow = open_shadow();
        int count = count_letter(shadow, 'a');
        *is_whole = *is_whole && count + count_letter(shadow, 'b') == FILE_BYTES &&
                    (count == 0 || count == FILE_BYTES);
        close_shadow(shadow);
    }
    stops = true;
    return NULL;
}

static void it_is_read_during_checkpoints(void **state)
{
    (void)state;
    pthread_t thread;
    bool is_whole = true;
    uint64_t ino = make_file("file", 'a');
    pthread_create(&thread, NULL, read_shadows, &is_whole);
    for (unsigned i = 0; !stops; i++) {
        fill(ino, i % 2 ? 'a' : 'b');
        checkpoint_all(store->checkpoint);
    }
    pthread_join(thread, NULL);
    assert_true(is_whole);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, harness_setup, harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_keeps_its_state_while_the_wal_is_reset),
        TEST(deleted_content_stays_in_it),
        TEST(without_space_it_fails_and_the_checkpoint_does_not),
        TEST(the_wait_for_one_can_be_cancelled),
        TEST(it_is_read_during_checkpoints),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
