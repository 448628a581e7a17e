/* SPDX-License-Identifier: MIT */
/*
 * Unlinked files that are open here behave as private files: random changes and reads are compared
 * with those of a buffer. The unlink copies nothing, and nothing is left after the close, or after
 * the process was killed.
 */
#include "replica.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/snapshot/install.h"
#include "store/sqlite/sql.h"

#define ROOT STORE_ROOT_INO

enum {
    CHUNK = STORE_CHUNK_BYTES,
    CHUNKS = 24,
    MOST_BYTES = (CHUNKS + 4) * CHUNK,
    STEPS = 600,
    MOST_CHANGED = 3 * CHUNK,
};

static uint8_t model[MOST_BYTES], seen[MOST_BYTES], noise[MOST_CHANGED];
static uint64_t model_bytes;

/* ---- What is drawn ---- */

static uint64_t dice;

static unsigned roll(unsigned sides)
{
    dice = dice * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(dice >> 33) % sides;
}

/* Often the border of a chunk. */
static unsigned some_place(void)
{
    unsigned place = roll(MOST_BYTES - MOST_CHANGED);
    return roll(3) ? place : place / CHUNK * CHUNK;
}

/* ---- What is done to the file, and to the buffer ---- */

static void note_size(uint64_t bytes)
{
    if (bytes < model_bytes)
        memset(model + bytes, 0, model_bytes - bytes);
    model_bytes = bytes;
}

static void note_write(uint64_t offset, const void *data, size_t bytes)
{
    memcpy(model + offset, data, bytes);
    if (model_bytes < offset + bytes)
        model_bytes = offset + bytes;
}

static void resize(uint64_t ino, uint64_t bytes, bool orphan)
{
    struct store_attr attr;
    struct command c = {.op = COMMAND_SETATTR, .set = COMMAND_SET_SIZE, .ino = ino, .size = bytes};
    assert_int_equal(orphan ? store_orphan_apply(store, &c, &attr) : apply(c), 0);
    note_size(bytes);
}

static void write_to(uint64_t ino, uint64_t offset, const void *data, size_t bytes, bool orphan)
{
    struct store_attr attr;
    if (orphan)
        assert_int_equal(write_orphan(ino, offset, false, data, bytes, &attr), 0);
    else
        assert_int_equal(do_write(ino, offset, data, bytes, 0), 0);
    note_write(offset, data, bytes);
}

/* Only of a removed file here: test_content.c has the others. */
static void clear(uint64_t ino, uint64_t offset, size_t bytes)
{
    struct store_attr attr;
    struct command c = {.op = COMMAND_FALLOCATE,
                        .ino = ino,
                        .mode = FALLOC_FL_ZERO_RANGE,
                        .offset = offset,
                        .size = bytes};
    assert_int_equal(store_orphan_apply(store, &c, &attr), 0);
    memset(model + offset, 0, bytes);
    note_size(offset + bytes > model_bytes ? offset + bytes : model_bytes);
}

static void check_range(uint64_t ino, uint64_t offset, size_t bytes)
{
    size_t got;
    struct store_attr attr;
    uint64_t left = model_bytes > offset ? model_bytes - offset : 0;
    assert_int_equal(store_read(store, ino, offset, bytes, seen, &got, &attr), 0);
    assert_int_equal(attr.size_bytes, model_bytes);
    assert_int_equal(got, left < bytes ? left : bytes);
    for (size_t i = 0; i < got; i++)
        if (seen[i] != model[offset + i])
            fail_msg("byte %ju is %d, not %d", (uintmax_t)(offset + i), seen[i], model[offset + i]);
}

static void change_or_read(uint64_t ino)
{
    unsigned bytes = 1 + roll(roll(2) ? 300 : MOST_CHANGED);
    unsigned offset = some_place();
    switch (roll(6)) {
    case 5:
        clear(ino, offset, bytes);
        break;
    case 0:
        resize(ino, some_place(), true);
        break;
    case 1:
    case 2:
        write_to(ino, offset, noise + roll(MOST_CHANGED - bytes + 1), bytes, true);
        break;
    default:
        check_range(ino, offset, bytes);
    }
}

/* A file with a hole that is garbage, and one that never held anything. */
static uint64_t make_file(const char *name)
{
    memset(model, 0, sizeof(model));
    model_bytes = 0;
    assert_int_equal(do_put(ROOT, name, ""), 0);
    uint64_t ino = result.attr.ino;
    for (uint64_t n = 0; n < CHUNKS; n += 3)
        write_to(ino, n * CHUNK, noise, 3 * CHUNK, false);
    resize(ino, 3 * CHUNK + 77, false);
    resize(ino, CHUNKS * CHUNK - 5, false);
    write_to(ino, 20 * CHUNK + 9, "again", 5, false);
    return ino;
}

static uint64_t remove_while_open(const char *name, uint64_t ino)
{
    open_ino = ino;
    assert_int_equal(do_unlink(ROOT, name, root_user), 0);
    assert_int_equal(attr_of(ino).nlink, 0);
    return ino;
}

static void free_what_can_be(void)
{
    while (store_has_garbage(store) && store_reclaim(store) == 0)
        ;
}

static uint64_t count_rows(void)
{
    char path[128];
    struct sql sql;
    sqlite3_stmt *s = NULL;
    assert_int_equal(store_save(store), 0);
    snprintf(path, sizeof(path), "%s/store.db", top);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READONLY), 0);
    assert_int_equal(sqlite3_prepare_v2(sql.db, "SELECT count(*) FROM body", -1, &s, NULL), 0);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    uint64_t rows = sql_u64(s, 0);
    sqlite3_finalize(s);
    sql_close(&sql);
    return rows;
}

static unsigned count_entries(const char *path)
{
    DIR *d = opendir(path);
    unsigned count = 0;
    assert_non_null(d);
    for (struct dirent *e; (e = readdir(d));)
        count += e->d_name[0] != '.';
    closedir(d);
    return count;
}

static unsigned private_files(void)
{
    char path[128];
    snprintf(path, sizeof(path), "%s/orphans", top);
    return count_entries(path);
}

static int setup(void **state)
{
    dice = 1;
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)(1 + roll(255));
    return harness_setup(state);
}

static int setup_replica(void **state)
{
    (void)state;
    dice = 2;
    return replica_setup(50, 3000); /* the new state is ahead of what is done here */
}

/* ---- Tests ---- */

static void an_orphan_is_read_and_written_like_a_file(void **state)
{
    (void)state;
    uint64_t ino = remove_while_open("f", make_file("f"));
    uint64_t before = fingerprint();
    check_range(ino, 0, MOST_BYTES);
    free_what_can_be();
    for (int i = 0; i < STEPS; i++)
        change_or_read(ino);
    check_range(ino, 0, MOST_BYTES);
    assert_int_equal(fingerprint(), before);
    check_fingerprint();
    store_orphan_release(store, ino);
    free_what_can_be();
    assert_int_equal(count_rows(), 0);
    assert_int_equal(private_files(), 0);
}

/* Cut to nothing and grown again by a little: all that it shows is a hole. */
static void a_small_hole_shows_no_truncated_data(void **state)
{
    (void)state;
    uint64_t ino = make_file("f");
    for (uint64_t n = 0; n < CHUNKS; n += 3)
        write_to(ino, n * CHUNK, noise, 3 * CHUNK, false);
    resize(ino, 0, false);
    resize(ino, 100, false);
    check_range(ino, 0, MOST_BYTES);
    remove_while_open("f", ino);
    check_range(ino, 0, MOST_BYTES);
    write_to(ino, 200, "private", 7, true);
    check_range(ino, 0, MOST_BYTES);
    store_orphan_release(store, ino);
}

static void orphans_use_no_descriptors(void **state)
{
    (void)state;
    enum { MANY = 300 };
    char name[8];
    struct store_attr attr;
    uint64_t inos[MANY];
    unsigned before = 0;
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(name, sizeof(name), "%u", i);
        assert_int_equal(do_put(ROOT, name, name), 0);
        inos[i] = remove_while_open(name, result.attr.ino);
        if (i % 2)
            assert_int_equal(write_orphan(inos[i], 0, true, "!", 1, &attr), 0);
        if (i == 1)
            before = count_entries("/proc/self/fd");
    }
    assert_int_equal(private_files(), MANY / 2);
    assert_int_equal(count_entries("/proc/self/fd"), before);
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(name, sizeof(name), i % 2 ? "%u!" : "%u", i);
        assert_string_equal(content_of(inos[i]), name);
        store_orphan_release(store, inos[i]);
    }
    assert_int_equal(private_files(), 0);
}

static void a_released_orphan_leaves_no_private_file(void **state)
{
    (void)state;
    uint64_t ino = remove_while_open("f", make_file("f"));
    struct store_attr attr;
    write_to(ino, 5, "private", 7, true);
    store_orphan_release(store, ino);
    store_orphan_release(store, ino);
    assert_int_equal(store_getattr(store, ino, &attr), -ESTALE);
    assert_int_equal(private_files(), 0);
}

/* The next start finds garbage, and files that it removes. */
static void a_start_removes_what_a_kill_has_left(void **state)
{
    (void)state;
    char killed[] = "/tmp/raftfs-store-XXXXXX", command[256], first[sizeof(top)];
    struct store_attr attr;
    uint64_t ino = remove_while_open("f", make_file("f"));
    write_to(ino, 5, "private", 7, true);
    assert_non_null(mkdtemp(killed));
    snprintf(command, sizeof(command), "cp -r %s/. %s", top, killed);
    assert_int_equal(system(command), 0);
    memcpy(first, top, sizeof(top));
    store_close(store);
    replica_open(killed);
    assert_int_equal(private_files(), 0);
    assert_int_equal(store_getattr(store, ino, &attr), -ESTALE);
    assert_true(count_rows() > 0);
    free_what_can_be();
    assert_int_equal(count_rows(), 0);
    store_close(store);
    replica_remove_dir(killed);
    replica_open(first);
}

/* Its rows are replaced with all others; that of another file may be what the new state holds. */
static void an_orphan_outlives_an_installed_snapshot(void **state)
{
    (void)state;
    uint64_t index, term;
    uint64_t ino = remove_while_open("f", make_file("f"));
    for (int i = 0; i < 20; i++)
        change_or_read(ino);
    assert_int_equal(store_install(store, replica.file, &index, &term), 0);
    check_range(ino, 0, MOST_BYTES);
    for (int i = 0; i < STEPS; i++)
        change_or_read(ino);
    check_range(ino, 0, MOST_BYTES);
    store_orphan_release(store, ino);
    assert_int_equal(private_files(), 0);
    replica_check_new();
}

static void a_large_open_file_that_a_snapshot_removes_stays_readable(void **state)
{
    (void)state;
    uint64_t index, term;
    uint64_t ino = open_ino = make_file("f");
    assert_int_equal(store_install(store, replica.file, &index, &term), 0);
    assert_int_equal(attr_of(ino).nlink, 0);
    check_range(ino, 0, MOST_BYTES);
    for (int i = 0; i < 50; i++)
        change_or_read(ino);
    store_orphan_release(store, ino);
    assert_int_equal(private_files(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name)            cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
#define ON_A_REPLICA(name) cmocka_unit_test_setup_teardown(name, setup_replica, replica_teardown)
        T(an_orphan_is_read_and_written_like_a_file),
        T(a_small_hole_shows_no_truncated_data),
        T(orphans_use_no_descriptors),
        T(a_released_orphan_leaves_no_private_file),
        T(a_start_removes_what_a_kill_has_left),
        ON_A_REPLICA(an_orphan_outlives_an_installed_snapshot),
        ON_A_REPLICA(a_large_open_file_that_a_snapshot_removes_stays_readable),
    };
    return cmocka_run_group_tests_name("orphans", tests, NULL, NULL);
}
