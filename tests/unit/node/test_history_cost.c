/* SPDX-License-Identifier: MIT */
/* test_history_cost.c - the history's work grows no faster than the names, and a stop cuts it
 * short. */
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
#include "store/sqlite/vfs.h"
#include "store/types.h"

enum { LIMIT_BYTES = 1024 * 1024, DEPTH = 400 };

static char top[PATH_MAX / 2];
static struct archive archive;
static struct array records;
static uint64_t last_index, statements;

static int count_statement(unsigned type, void *ctx, void *statement, void *text)
{
    (void)type, (void)ctx, (void)statement, (void)text;
    statements++;
    return 0;
}

static int setup(void **state)
{
    (void)state;
    snprintf(top, sizeof(top), "%s/raftfs-history-XXXXXX", getenv("TMPDIR") ?: "/tmp");
    assert_non_null(mkdtemp(top));
    archive = (struct archive){.incarnation = 1, .limit_bytes = LIMIT_BYTES, .pace.hurry = true};
    snprintf(archive.path, sizeof(archive.path), "%s/" ARCHIVE_FILE, top);
    archive_open(&archive);
    sqlite3_trace_v2(archive.db, SQLITE_TRACE_STMT, count_statement, NULL);
    last_index = statements = 0;
    return archive.error;
}

static int teardown(void **state)
{
    (void)state;
    int error = archive.error;
    archive_close(&archive);
    archive_delete(archive.path);
    array_free(&records);
    return error || rmdir(top);
}

static void add(const char *path, struct record_head head)
{
    head.first = head.index = last_index;
    head.first_ns = head.time_ns = (int64_t)last_index;
    head.count = 1;
    record_append(&records, &(struct record){.head = head, .path = path});
}

/* One entry for each directory of /d/d/…, from the top down. */
static void add_at_each_depth(const struct record_head *heads, size_t count)
{
    char path[2 * DEPTH + 1] = "";
    for (size_t depth = 0; depth < DEPTH; depth++) {
        memcpy(path + 2 * depth, "/d", 3);
        last_index++;
        for (size_t i = 0; i < count; i++)
            add(path, heads[i]);
    }
}

static void add_transient_tree(void)
{
    const struct record_version dir = {.ino = 2, .revision = INT64_MAX, .mode = S_IFDIR};
    add_at_each_depth((struct record_head[]){{.kind = RECORD_CREATE, .after = dir},
                                             {.kind = RECORD_DELETE, .before = dir}},
                      2);
}

static void write_records(void)
{
    runs_write(&archive, &records, archive.through + 1, last_index);
    records.bytes = 0;
    assert_int_equal(archive.through, last_index);
}

static uint64_t count_items(const char *path)
{
    return archive_run(
        &archive, archive_query(&archive, "SELECT count(*) FROM item WHERE path=?", "s", path));
}

static void evicting_deep_transient_paths_takes_few_statements_for_each(void **state)
{
    enum { TREES = 4 };
    (void)state;
    last_index++;
    add("/other", (struct record_head){.kind = RECORD_MOVED_TO, .flags = RECORD_SUBTREE});
    for (int i = 0; i < TREES; i++)
        add_transient_tree();
    write_records();
    assert_true(archive.has_evicted);
    assert_in_range(statements, TREES * DEPTH, 12 * TREES * DEPTH);
}

static void merging_after_a_rename_takes_few_statements_for_each_path(void **state)
{
    const struct record_head append = {.kind = RECORD_APPEND, .after.mode = S_IFREG};
    (void)state;
    archive.limit_bytes = UINT64_C(64) * LIMIT_BYTES;
    add_at_each_depth(&append, 1);
    add("/other", (struct record_head){.kind = RECORD_MOVED_TO, .flags = RECORD_SUBTREE});
    write_records();
    add_at_each_depth(&append, 1);
    write_records();
    assert_int_equal(count_items("/d/d/d"), 1);
    assert_in_range(statements, DEPTH, 12 * DEPTH);
}

static void an_overdue_stop_leaves_a_gap_for_the_rest(void **state)
{
    (void)state;
    add_transient_tree();
    archive.deadline_us = 1;
    write_records();
    struct gap gap = archive_gap_after(&archive, 0);
    uint64_t written =
        archive_run(&archive, archive_query(&archive, "SELECT count(*) FROM item", ""));
    assert_in_range(gap.first, 2, DEPTH / 2);
    assert_in_range(gap.first, written, written + 1);
    assert_int_equal(gap.last, last_index);
}

static void a_stop_also_ends_with_its_processor_time(void **state)
{
    (void)state;
    archive.deadline_us = UINT64_MAX;
    assert_false(archive_is_overdue(&archive));
    archive.cpu_deadline_us = 1;
    assert_true(archive_is_overdue(&archive));
}

static void an_overdue_stop_still_forgets(void **state)
{
    (void)state;
    last_index++;
    add("/secrets/key", (struct record_head){.kind = RECORD_CREATE, .after.mode = S_IFREG});
    write_records();
    assert_int_equal(count_items("/secrets/key"), 1);
    add_transient_tree();
    add("/secrets", (struct record_head){.kind = RECORD_FORGET, .flags = RECORD_SUBTREE});
    archive.deadline_us = 1;
    write_records();
    assert_int_equal(count_items("/secrets/key"), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(evicting_deep_transient_paths_takes_few_statements_for_each),
        TEST(merging_after_a_rename_takes_few_statements_for_each_path),
        TEST(an_overdue_stop_leaves_a_gap_for_the_rest),
        TEST(a_stop_also_ends_with_its_processor_time),
        TEST(an_overdue_stop_still_forgets),
    };
    vfs_register();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
