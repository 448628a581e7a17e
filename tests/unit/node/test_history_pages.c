/* SPDX-License-Identifier: MIT */
/* test_history_pages.c - paging through the log shows each line once, at a linear cost. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/history/runs.h"
#include "node/history/scan.h"
#include "node/history/timeline.h"
#include "store/sqlite/vfs.h"

enum { MIB = 1024 * 1024, FLUSH_BYTES = 16 * 1024, PAGE_LINES = 50, FEW = 500, MANY = 10 * FEW };

static char top[PATH_MAX / 2];
static struct archive archive;
static struct bookmarks bookmarks;
static struct array records;
static uint64_t last_index;
static uint64_t steps; /* of SQLite's virtual machine */

static int count_step(void *ctx)
{
    (void)ctx;
    steps++;
    return 0;
}

static void start_afresh(uint64_t limit_bytes)
{
    archive_close(&archive);
    archive_delete(archive.path);
    bookmarks_clear(&bookmarks);
    archive.limit_bytes = limit_bytes;
    archive_open(&archive);
    sqlite3_progress_handler(archive.db, 1, count_step, NULL);
    last_index = 0;
}

static int setup(void **state)
{
    (void)state;
    snprintf(top, sizeof(top), "%s/raftfs-history-XXXXXX", getenv("TMPDIR") ?: "/tmp");
    assert_non_null(mkdtemp(top));
    archive = (struct archive){.incarnation = 1, .pace.hurry = true};
    snprintf(archive.path, sizeof(archive.path), "%s/" ARCHIVE_FILE, top);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    int error = archive.error;
    archive_close(&archive);
    archive_delete(archive.path);
    bookmarks_clear(&bookmarks);
    array_free(&records);
    return error || rmdir(top);
}

/* ---- Writing ---- */

static void flush(void)
{
    runs_write(&archive, &records, archive.through + 1, last_index);
    records.bytes = 0;
    assert_int_equal(archive.error, 0);
}

/* To the last entry. All versions are alike, so an append merges with the one before it. */
static void add(const char *path, enum record_kind kind, unsigned flags)
{
    const struct record_version file = {.ino = 2, .mode = S_IFREG};
    const struct record_head head = {.first = last_index,
                                     .index = last_index,
                                     .count = 1,
                                     .kind = kind,
                                     .flags = (uint16_t)flags,
                                     .before = file,
                                     .after = file};
    record_append(&records, &(struct record){.head = head, .path = path});
}

static void begin_entry(void)
{
    if (records.bytes >= FLUSH_BYTES)
        flush();
    last_index++;
}

static void change(const char *dir, unsigned number, enum record_kind kind)
{
    char path[64];
    snprintf(path, sizeof(path), "%s/%u", dir, number * 2654435761u); /* not in the index's order */
    begin_entry();
    add(path, kind, 0);
}

/* Each of these gives the log of /a/dir `count` lines. */

static void create_files(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        change("/a/dir", i, RECORD_CREATE);
}

static void create_files_among_others(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        change("/a/dir", i, RECORD_CREATE);
        change("/a/dir-2", i, RECORD_CREATE);
    }
}

static void rewrite_few_files(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        change("/a/dir", i % 7, RECORD_WRITE);
}

/* Each run then reaches from the first half of the history to the second. */
static void extend_all_runs(unsigned count)
{
    for (unsigned i = 0; i < count / 2; i++) {
        if (records.bytes >= FLUSH_BYTES / 2) /* both in one run */
            flush();
        change("/a/dir", i, RECORD_CREATE);
        change("/a/dir", i, RECORD_APPEND);
    }
    for (unsigned i = 0; i < count / 2; i++)
        change("/a/dir", i, RECORD_APPEND);
}

static void rewrite_the_path(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        begin_entry();
        add("/a/dir", RECORD_WRITE, 0);
    }
}

static void rename_above(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        begin_entry();
        add("/a", RECORD_EXCHANGE, RECORD_SUBTREE);
    }
}

/* ---- Reading ---- */

struct reader {
    struct history_query query; /* its index is 0 at the end */
    uint64_t lines;
};

static struct reader reader_of(const char *path, uint64_t page_lines)
{
    struct reader reader = {.query = {.lines = page_lines, .index = INT64_MAX}};
    snprintf(reader.query.path, sizeof(reader.query.path), "%s", path);
    return reader;
}

/* Replaces `text` by the page's lines. Returns the index at which to go on, or 0. */
static uint64_t print_page(struct bookmarks *marks, const struct history_query *query,
                           struct array *text)
{
    text->bytes = 0;
    timeline_print(&archive, marks, query, text);
    array_append(text, "", 1);
    char *more = strstr(text->data, "more ");
    if (!more)
        return 0;
    *more = '\0';
    return strtoull(more + strlen("more "), NULL, 10);
}

static void read_page(struct reader *reader)
{
    struct array text = {0};
    reader->query.index = print_page(&bookmarks, &reader->query, &text);
    for (const char *at = text.data; (at = strchr(at, '\n')); at++)
        reader->lines++;
    array_free(&text);
}

/* ---- Costs ---- */

/* Two readers take turns, while the history grows. */
static uint64_t steps_of_log(void (*write)(unsigned count), unsigned count, const char *path)
{
    struct reader readers[] = {reader_of(path, PAGE_LINES), reader_of(path, PAGE_LINES)};
    uint64_t total = 0;
    start_afresh(UINT64_C(64) * MIB);
    write(count);
    flush();
    while (readers[0].query.index) {
        steps = 0;
        read_page(&readers[0]);
        read_page(&readers[1]);
        total += steps;
        rewrite_the_path(1);
        flush();
    }
    assert_in_range(readers[0].lines, count, path[0] ? count : 2 * count);
    assert_int_equal(readers[1].lines, readers[0].lines);
    return total;
}

static void the_whole_log_is_linear(void **state)
{
    void (*const writers[])(unsigned) = {create_files,    create_files_among_others,
                                         extend_all_runs, rewrite_few_files,
                                         rename_above,    rewrite_the_path};
    const char *const paths[] = {"", "/a/dir"};
    (void)state;
    for (size_t i = 0; i < sizeof(writers) / sizeof(*writers); i++) {
        for (size_t k = 0; k < sizeof(paths) / sizeof(*paths); k++) {
            uint64_t few = steps_of_log(writers[i], FEW, paths[k]);
            uint64_t many = steps_of_log(writers[i], MANY, paths[k]);
            print_message("%zu '%s': %" PRIu64 " and %" PRIu64 " steps\n", i, paths[k], few, many);
            assert_in_range(many, few, 15 * few);
        }
    }
}

/* Of the last 20 lines of a directory with `own` changes, which `newer` others follow. */
static uint64_t steps_of_last_lines(unsigned own, unsigned newer)
{
    struct reader reader = reader_of("/a/dir", 20);
    start_afresh(UINT64_C(64) * MIB);
    create_files(own);
    for (unsigned i = 0; i < newer; i++)
        change("/other", i, RECORD_CREATE);
    flush();
    steps = 0;
    read_page(&reader);
    assert_int_equal(reader.lines, 20);
    return steps;
}

static void the_last_lines_do_not_cost_a_directorys_older_ones(void **state)
{
    (void)state;
    uint64_t few = steps_of_last_lines(FEW, 30);
    assert_in_range(steps_of_last_lines(MANY, 30), 1, few + few / 2);
}

static void a_quiet_directory_does_not_pay_for_busy_ones(void **state)
{
    (void)state;
    uint64_t few = steps_of_last_lines(200, FEW);
    assert_in_range(steps_of_last_lines(200, MANY), 1, few + few / 2);
}

/* As for diff and undo of a directory. */
static void a_scan_stops_at_its_first_index(void **state)
{
    struct scan scan = {.archive = &archive, .path = "/a/dir", .from_index = 2 * MANY - 2};
    (void)state;
    steps_of_last_lines(MANY, MANY);
    steps = 0;
    assert_false(scan_next(&scan));
    scan_end(&scan);
    assert_in_range(steps, 1, FEW);
}

/* ---- Lines ---- */

static unsigned pick(unsigned *seed, unsigned count)
{
    return (unsigned)rand_r(seed) % count;
}

static void change_at_random(unsigned *seed, unsigned entries)
{
    static const char *const dirs[] = {"/a", "/a/dir", "/a/dir/sub", "/a/dir-2", "/a/dir0", "/b"};
    static const enum record_kind kinds[] = {RECORD_WRITE, RECORD_APPEND, RECORD_APPEND};
    while (entries--) {
        change(dirs[pick(seed, 6)], pick(seed, 12), kinds[pick(seed, 3)]);
        if (pick(seed, 5) == 0)
            add(dirs[pick(seed, 6)], RECORD_ATTRIB, 0);
        if (pick(seed, 100) == 0)
            add(dirs[pick(seed, 6)], RECORD_EXCHANGE, RECORD_SUBTREE);
    }
    flush();
}

/* The history is small, so runs are also evicted between the pages. */
static void a_bookmark_changes_no_page(void **state)
{
    const char *const paths[] = {"", "/a", "/a/dir", "/a/dir/0"};
    struct array marked = {0}, unmarked = {0};
    struct bookmarks none = {0};
    unsigned seed = 1, pages = 0;
    (void)state;
    start_afresh(MIB / 2);
    for (unsigned round = 0; round < 12; round++) {
        struct reader reader = reader_of(paths[round % 4], round % 4 == 3 ? 2 : 40);
        change_at_random(&seed, 500);
        for (; reader.query.index; pages++) {
            uint64_t expected = print_page(&none, &reader.query, &unmarked);
            bookmarks_clear(&none);
            reader.query.index = print_page(&bookmarks, &reader.query, &marked);
            assert_string_equal(marked.data, unmarked.data);
            if (expected) /* else an evicted run may leave an empty last page */
                assert_int_equal(reader.query.index, expected);
            change_at_random(&seed, pick(&seed, 10));
        }
    }
    assert_true(archive.has_evicted);
    assert_in_range(pages, 100, 1000);
    array_free(&marked);
    array_free(&unmarked);
}

/* With more and more newer changes elsewhere, the scan begins to sort at different runs. */
static void a_scan_finds_each_run_of_a_subtree_once(void **state)
{
    unsigned seed = 2;
    (void)state;
    start_afresh(UINT64_C(64) * MIB);
    change_at_random(&seed, 1000);
    for (unsigned i = 0; i < 40; i++) {
        struct scan scan = {.archive = &archive, .path = "/a/dir"};
        sqlite3_stmt *all =
            archive_query(&archive, "SELECT id, path FROM item ORDER BY 1 DESC", "");
        while (archive_step(&archive, all)) {
            if (!archive_is_within((const char *)sqlite3_column_text(all, 1), scan.path))
                continue;
            assert_true(scan_next(&scan));
            assert_int_equal(scan.id, archive_number(all, 0));
        }
        assert_false(scan_next(&scan));
        scan_end(&scan);
        change("/other", 2 * i, RECORD_CREATE);
        change("/other", 2 * i + 1, RECORD_CREATE);
        flush();
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_whole_log_is_linear),
        TEST(the_last_lines_do_not_cost_a_directorys_older_ones),
        TEST(a_quiet_directory_does_not_pay_for_busy_ones),
        TEST(a_scan_stops_at_its_first_index),
        TEST(a_bookmark_changes_no_page),
        TEST(a_scan_finds_each_run_of_a_subtree_once),
    };
    vfs_register();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
