/* SPDX-License-Identifier: MIT */
/* A bit flipped in the database file: no read gives the page's bytes, whatever part it asks for. */
#include "harness.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

#include "store/sqlite/vfs.h"

#define ROOT STORE_ROOT_INO

enum { VALUE_BYTES = 200000, HEADER_BYTES = 100 };

static char db_path[128];
static uint64_t ino;

/* A value on pages of its own, none of them in the write-ahead log. */
static int setup(void **state)
{
    static char value[VALUE_BYTES + 1];
    int error = harness_setup(state);
    snprintf(db_path, sizeof(db_path), "%s/store.db", top);
    memset(value, 'd', VALUE_BYTES);
    assert_int_equal(do_put(ROOT, "key", value), 0);
    ino = result.attr.ino;
    harness_reopen();
    return error;
}

static void flip(off_t at)
{
    uint8_t byte;
    int fd = open(db_path, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

/* The first page that holds nothing but the value. */
static off_t page_of_value(void)
{
    uint8_t page[VFS_PAGE_BYTES], want[VFS_PAGE_BYTES - VFS_RESERVED_BYTES - 4];
    off_t at = 0;
    int fd = open(db_path, O_RDONLY);
    memset(want, 'd', sizeof(want));
    while (pread(fd, page, sizeof(page), at) == (ssize_t)sizeof(page) &&
           memcmp(page + 4, want, sizeof(want)) != 0)
        at += VFS_PAGE_BYTES;
    close(fd);
    return at;
}

/* As SQLite's pager does it: the result code of one read. */
static int read_part(void *out, int bytes, off_t at)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(VFS_NAME);
    sqlite3_file *file = calloc(1, (size_t)vfs->szOsFile);
    int flags = SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_READONLY;
    assert_int_equal(vfs->xOpen(vfs, db_path, file, flags, NULL), SQLITE_OK);
    int rc = file->pMethods->xRead(file, out, bytes, at);
    file->pMethods->xClose(file);
    free(file);
    return rc;
}

static void a_partial_read_verifies_the_whole_page(void **state)
{
    (void)state;
    off_t page = page_of_value();
    static const struct {
        int at, bytes;
    } parts[] = {{0, 4096}, {0, 4088}, {0, 1}, {4, 4084}, {4095, 1}, {2000, 8}};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        uint8_t part[VFS_PAGE_BYTES], raw[VFS_PAGE_BYTES];
        int fd = open(db_path, O_RDONLY);
        assert_int_equal(pread(fd, raw, (size_t)parts[i].bytes, page + parts[i].at),
                         parts[i].bytes);
        close(fd);
        assert_int_equal(read_part(part, parts[i].bytes, page + parts[i].at), SQLITE_OK);
        assert_memory_equal(part, raw, parts[i].bytes);
        flip(page + 3000);
        assert_int_equal(read_part(part, parts[i].bytes, page + parts[i].at), SQLITE_IOERR_DATA);
        flip(page + 3000);
    }
}

/* The VFS may compute it with other instructions, and other machines must agree. */
static void a_pages_checksum_is_the_portable_xxh3(void **state)
{
    (void)state;
    uint8_t page[VFS_PAGE_BYTES];
    for (size_t i = 0; i < sizeof(page); i++)
        page[i] = (uint8_t)(i * i / 7);
    for (uint64_t number = 1; number <= UINT32_MAX; number = 3 * number + 1) {
        uint64_t sum = XXH3_64bits_withSeed(page, sizeof(page) - sizeof(sum), number);
        memcpy(page + sizeof(page) - sizeof(sum), &sum, sizeof(sum));
        assert_true(vfs_page_is_good(page, number));
        assert_false(vfs_page_is_good(page, number + 1));
    }
}

/* Before any lock is taken, while a checkpoint may be writing page one. */
static void the_files_header_can_be_looked_at(void **state)
{
    (void)state;
    uint8_t header[HEADER_BYTES];
    flip(3000);
    assert_int_equal(read_part(header, HEADER_BYTES, 0), SQLITE_OK);
    assert_int_equal(read_part(header, 16, 24), SQLITE_OK);
    assert_int_equal(read_part(header, HEADER_BYTES, 1), SQLITE_IOERR_DATA);
    flip(3000);
}

static void another_page_size_is_refused(void **state)
{
    (void)state;
    uint8_t pages[2 * VFS_PAGE_BYTES];
    assert_int_equal(read_part(pages, sizeof(pages), 0), SQLITE_NOTADB);
}

/* Since 3.45 SQLite reads such a value past its cache, in parts of pages. */
static void a_value_that_has_changed_is_not_served(void **state)
{
    (void)state;
    static char out[VALUE_BYTES];
    struct store_attr attr;
    size_t got;
    off_t page = page_of_value();
    flip(page + 2000);
    assert_int_equal(store_read(store, ino, 0, sizeof(out), out, &got, &attr), -EUCLEAN);
    flip(page + 2000);
    assert_int_equal(store_read(store, ino, 0, sizeof(out), out, &got, &attr), 0);
    assert_int_equal(got, VALUE_BYTES);
    for (size_t i = 0; i < got; i++)
        assert_int_equal(out[i], 'd');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        T(a_partial_read_verifies_the_whole_page), T(a_pages_checksum_is_the_portable_xxh3),
        T(the_files_header_can_be_looked_at),      T(another_page_size_is_refused),
        T(a_value_that_has_changed_is_not_served),
    };
    return cmocka_run_group_tests_name("vfs", tests, NULL, NULL);
}
