/* SPDX-License-Identifier: MIT */
/* Sparse files, compared with a flat model that tracks which chunks were written. */
#include "harness.h"

#include <fcntl.h>

#include "store/tables/tree.h"

#define ROOT STORE_ROOT_INO

enum { CHUNK = STORE_CHUNK_BYTES, CHUNKS = 40, MOST = CHUNKS * CHUNK };

static struct {
    uint64_t ino;
    size_t size;
    uint8_t data[MOST];
    size_t stored[CHUNKS]; /* bytes of each chunk; 0: it is a hole */
} file;

static uint64_t dice;

static uint64_t roll(uint64_t sides)
{
    dice = dice * 6364136223846793005u + 1442695040888963407u;
    return (dice >> 33) % sides;
}

static int setup(void **state)
{
    return harness_setup(state) || apply_config("members", 1);
}

static int do_fallocate(uint64_t ino, uint32_t mode, uint64_t offset, uint64_t size)
{
    return apply((struct command){
        .op = COMMAND_FALLOCATE, .ino = ino, .mode = mode, .offset = offset, .size = size});
}

static int do_truncate(uint64_t ino, uint64_t size)
{
    return apply(
        (struct command){.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_SIZE, .size = size});
}

/* ---- The model ---- */

static void model_write(size_t at, const uint8_t *data, size_t bytes)
{
    memcpy(file.data + at, data, bytes);
    for (size_t i = at; i < at + bytes; i = (i / CHUNK + 1) * CHUNK) {
        size_t end = at + bytes < (i / CHUNK + 1) * CHUNK ? at + bytes - i / CHUNK * CHUNK : CHUNK;
        if (file.stored[i / CHUNK] < end)
            file.stored[i / CHUNK] = end;
    }
    if (bytes && at + bytes > file.size)
        file.size = at + bytes;
}

/* Behind the end nothing is stored, so there the end of what is punched out is a chunk's. */
static void model_punch(size_t from, size_t to)
{
    memset(file.data + from, 0, to - from);
    for (size_t n = 0; n < CHUNKS; n++) {
        size_t start = n * CHUNK, stop = start + file.stored[n];
        if (from < stop && to >= stop)
            file.stored[n] = from > start ? from - start : 0;
    }
}

static void model_resize(size_t size)
{
    if (size < file.size)
        model_punch(size, MOST);
    file.size = size;
}

static void check_model(void)
{
    static uint8_t seen[MOST];
    struct store_attr attr;
    size_t got;
    assert_int_equal(store_read(store, file.ino, 0, MOST, seen, &got, &attr), 0);
    assert_int_equal(attr.size_bytes, file.size);
    assert_int_equal(got, file.size);
    assert_memory_equal(seen, file.data, file.size);
    uint64_t pages = (file.size + 4095) / 4096;
    for (size_t n = 0; n * CHUNK < file.size; n++)
        if (!file.stored[n])
            pages -= pages < 16 ? pages : 16;
    assert_int_equal(attr.blocks, pages * 8);
}

static void check_seeking(size_t offset, bool hole)
{
    uint64_t found = 0;
    size_t n = offset / CHUNK;
    int status = store_seek(store, file.ino, offset, hole, &found);
    while (n * CHUNK < file.size && (file.stored[n] == 0) != hole)
        n++;
    size_t expected = n * CHUNK < offset ? offset : n * CHUNK;
    if (expected > file.size)
        expected = file.size;
    bool none = offset >= file.size || (!hole && expected == file.size);
    assert_int_equal(status, none ? -ENXIO : 0);
    if (!none)
        assert_int_equal(found, expected);
}

/* ---- */

static void change_something(void)
{
    static uint8_t data[3 * CHUNK];
    size_t at = roll(MOST - sizeof(data)), bytes = roll(sizeof(data));
    if (roll(3) == 0) { /* at borders, and within the head */
        at = at / CHUNK * CHUNK;
        bytes = roll(2) ? roll(2 * TREE_HEAD_BYTES) : bytes / CHUNK * CHUNK;
    }
    size_t end = at + bytes;
    switch (roll(6)) {
    case 0:
        assert_int_equal(do_truncate(file.ino, at), 0);
        model_resize(at);
        break;
    case 1:
        assert_int_equal(do_fallocate(file.ino, FALLOC_FL_ZERO_RANGE, at, bytes), 0);
        model_punch(at, end);
        model_resize(end > file.size ? end : file.size);
        break;
    case 2:
        end = roll(4) ? end : MOST;
        assert_int_equal(
            do_fallocate(file.ino, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, end - at), 0);
        model_punch(at, end);
        break;
    case 3:
        assert_int_equal(do_fallocate(file.ino, 0, at, bytes), 0);
        model_resize(end > file.size ? end : file.size);
        break;
    default:
        memset(data, (int)roll(255) + 1, bytes);
        assert_int_equal(do_write(file.ino, at, data, bytes, 0), 0);
        model_write(at, data, bytes);
    }
}

static void holes_are_where_nothing_was_written(void **state)
{
    (void)state;
    do_put(ROOT, "f", "");
    file.ino = result.attr.ino;
    dice = 5;
    for (int i = 0; i < 500; i++) {
        change_something();
        check_model();
        check_seeking(roll(MOST), roll(2));
        check_seeking(0, roll(2));
        if (roll(10) == 0)
            assert_int_equal(store_reclaim(store), 0);
    }
    assert_int_equal(do_unlink(ROOT, "f", root_user), 0);
}

static void invalid_fallocate_gives_its_errno(void **state)
{
    (void)state;
    do_put(ROOT, "f", "value");
    uint64_t ino = result.attr.ino;
    assert_int_equal(do_fallocate(ino, FALLOC_FL_COLLAPSE_RANGE, 0, CHUNK), -EOPNOTSUPP);
    assert_int_equal(do_fallocate(ino, FALLOC_FL_INSERT_RANGE, 0, CHUNK), -EOPNOTSUPP);
    assert_int_equal(do_fallocate(ino, 0, STORE_MAX_FILE_BYTES, 1), -EFBIG);
    assert_int_equal(do_fallocate(ino, 0, 1, UINT64_MAX), -EFBIG);
    assert_int_equal(do_fallocate(ROOT, 0, 0, 1), -EISDIR);
    assert_int_equal(do_fallocate(ino + 1000, 0, 0, 1), -ESTALE);
    assert_int_equal(do_fallocate(ino, FALLOC_FL_KEEP_SIZE, 0, 1 << 30), 0);
    assert_string_equal(content_of(ino), "value");
}

/* Range and cost have nothing to do with each other: this would take hours otherwise. */
static void the_largest_file_is_punched_at_once(void **state)
{
    (void)state;
    do_put(ROOT, "f", "value");
    uint64_t ino = result.attr.ino;
    for (int i = 0; i < 1000; i++) {
        assert_int_equal(do_fallocate(ino, 0, 0, STORE_MAX_FILE_BYTES), 0);
        assert_int_equal(do_write(ino, STORE_MAX_FILE_BYTES - 5, "value", 5, 0), 0);
        assert_int_equal(attr_of(ino).blocks, 2 * CHUNK / 512);
        assert_int_equal(do_fallocate(ino, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 5,
                                      STORE_MAX_FILE_BYTES - 5),
                         0);
        assert_int_equal(attr_of(ino).blocks, CHUNK / 512);
        assert_int_equal(do_truncate(ino, 5), 0);
    }
    assert_string_equal(content_of(ino), "value");
}

/* That release did not count holes, and the count must not become negative. */
static void a_file_of_the_first_release_counts_as_fully_allocated(void **state)
{
    (void)state;
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    do_truncate(ino, 10 * CHUNK);
    assert_int_equal(attr_of(ino).blocks, 10 * CHUNK / 512);
    apply_config("members", 1);
    do_write(ino, 5 * CHUNK, "x", 1, 0);
    assert_int_equal(attr_of(ino).blocks, 10 * CHUNK / 512);
    do_truncate(ino, 0);
    do_truncate(ino, 10 * CHUNK);
    assert_int_equal(attr_of(ino).blocks, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(holes_are_where_nothing_was_written, setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(invalid_fallocate_gives_its_errno, setup, harness_teardown),
        cmocka_unit_test_setup_teardown(the_largest_file_is_punched_at_once, setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(a_file_of_the_first_release_counts_as_fully_allocated,
                                        harness_setup, harness_teardown),
    };
    return cmocka_run_group_tests_name("content", tests, NULL, NULL);
}
