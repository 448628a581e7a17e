/* SPDX-License-Identifier: MIT */
/* test_history_cost.c - the history's work grows no faster than the names, and a stop cuts it
 * short. */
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

/* ---- Ten times the changes on a full history, which has 1/16 of the default size ---- */

enum { FULL_BYTES = 4 * LIMIT_BYTES, FEW = 1250, FLUSH_BYTES = 64 * 1024, INO = 1000 };
enum { COUNTED_STEPS = 100, MOST_STEPS = 600, MOST_PAGES = 2 }; /* the limits are per change */

struct cost {
    uint64_t steps; /* of SQLite's virtual machine */
    uint64_t pages; /* that were read from the disk */
};

static uint64_t steps;

static int count_steps(void *ctx)
{
    (void)ctx;
    steps += COUNTED_STEPS;
    return 0;
}

static struct record_version file_of(uint32_t bytes)
{
    return (struct record_version){.ino = INO,
                                   .revision = last_index * STORE_ORDINALS,
                                   .size_bytes = bytes,
                                   .data_bytes = bytes,
                                   .mode = S_IFREG};
}

/* As an entry of its own. */
static void change(const char *path, const char *other, struct record_head head)
{
    static const char data[1024];
    if (records.bytes >= FLUSH_BYTES)
        write_records();
    head.first = head.index = ++last_index;
    head.first_ns = head.time_ns = (int64_t)last_index;
    head.count = 1;
    record_append(
        &records,
        &(struct record){
            .head = head, .path = path, .other = other, .before.data = data, .after.data = data});
}

/* Their order is not that of the index. */
static const char *name_of(const char *dir, unsigned i)
{
    static char path[64];
    snprintf(path, sizeof(path), "%s/%u/%u", dir, i / 100, i * 2654435761u);
    return path;
}

static void fill(void)
{
    archive_close(&archive);
    archive_delete(archive.path);
    archive.limit_bytes = FULL_BYTES;
    archive.has_evicted = false;
    archive_open(&archive);
    assert_int_equal(sqlite3_exec(archive.db, "PRAGMA cache_size=-128", NULL, NULL, NULL), 0);
    last_index = 0;
    for (unsigned i = 0; !archive.has_evicted; i++)
        change(name_of("/old", i), "",
               (struct record_head){.kind = RECORD_CREATE, .after = file_of(10)});
    write_records();
}

static struct cost cost_of(void (*work)(unsigned i), unsigned count)
{
    int pages, unused;
    fill();
    steps = 0;
    sqlite3_progress_handler(archive.db, COUNTED_STEPS, count_steps, NULL);
    sqlite3_db_status(archive.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &unused, true);
    for (unsigned i = 0; i < count; i++)
        work(i);
    write_records();
    sqlite3_db_status(archive.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &unused, true);
    print_message("%u changes: %" PRIu64 " steps, %d pages\n", count, steps, pages);
    assert_in_range(steps, count, MOST_STEPS * count);
    assert_in_range(pages, 1, MOST_PAGES * count);
    return (struct cost){steps, (uint64_t)pages};
}

static void delete_tiny_file(unsigned i)
{
    change(name_of("/tree", i), "",
           (struct record_head){.kind = RECORD_DELETE, .before = file_of(10)});
}

static void expire_file(unsigned i)
{
    change(name_of("/tree", i), "",
           (struct record_head){.kind = RECORD_EXPIRE, .before = file_of(200)});
}

static void rewrite_one_file(unsigned i)
{
    (void)i;
    change("/one", "",
           (struct record_head){.kind = RECORD_WRITE, .before = file_of(99), .after = file_of(99)});
}

/* The one that has filled the history, there and back. */
static void rename_large_directory(unsigned i)
{
    const char *const ends[] = {"/old", "/new"};
    const struct record_version dir = {.ino = 2, .mode = S_IFDIR};
    bool is_second = i % 2;
    unsigned here = (i / 2 + is_second) % 2;
    change(ends[here], ends[!here],
           is_second ? (struct record_head){.kind = RECORD_MOVED_TO,
                                            .flags = RECORD_SUBTREE | RECORD_SECOND,
                                            .after = dir}
                     : (struct record_head){
                           .kind = RECORD_MOVED_FROM, .flags = RECORD_SUBTREE, .before = dir});
}

static void deleting_a_tree_is_linear(void **state)
{
    (void)state;
    struct cost few = cost_of(delete_tiny_file, FEW), many = cost_of(delete_tiny_file, 10 * FEW);
    assert_in_range(many.steps, few.steps, 16 * few.steps); /* eviction comes in steps */
    assert_in_range(many.pages, few.pages, 16 * few.pages);
    sqlite3_stmt *s = archive_query(
        &archive, "SELECT min(length(records) - length(path)) FROM item WHERE kind & 48", "");
    assert_int_equal(archive_run(&archive, s), sizeof(struct record_head) + 2 + 10); /* content */
}

static void other_bulk_changes_cost_a_bounded_amount_each(void **state)
{
    void (*const works[])(unsigned) = {expire_file, rewrite_one_file, rename_large_directory};
    (void)state;
    for (size_t i = 0; i < sizeof(works) / sizeof(*works); i++) {
        cost_of(works[i], FEW);
        cost_of(works[i], 10 * FEW);
    }
}

/* Each run fills a page, and what is evicted at once exceeds the cache. */
static void evicting_the_oldest_reads_each_of_their_pages_once(void **state)
{
    enum { RUNS = 2000 };
    struct record_head write = {.kind = RECORD_WRITE};
    int pages, unused;
    (void)state;
    archive.limit_bytes = UINT64_C(4) * FULL_BYTES;
    assert_int_equal(sqlite3_exec(archive.db, "PRAGMA cache_size=-512", NULL, NULL, NULL), 0);
    write.before = write.after = file_of(1024);
    for (unsigned i = 0; !archive.has_evicted; i++)
        change(name_of("/old", i), "", write);
    sqlite3_db_status(archive.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &unused, true);
    uint64_t evicted = archive_gap_after(&archive, 0).last;
    for (unsigned i = 0; i < RUNS; i++)
        change(name_of("/new", i), "", write);
    sqlite3_db_status(archive.db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &unused, true);
    evicted = archive_gap_after(&archive, 0).last - evicted;
    print_message("%" PRIu64 " runs evicted, %d pages\n", evicted, pages);
    assert_in_range(pages, RUNS / 2, evicted * 3 / 2);
}

static int count_survey(unsigned type, void *surveys, void *statement, void *text)
{
    (void)type, (void)statement;
    *(unsigned *)surveys += strstr(text, "ORDER BY path") != NULL;
    return 0;
}

static void a_large_busy_file_does_not_cause_a_survey_for_each_eviction(void **state)
{
    const struct record_head write = {.kind = RECORD_WRITE, .before = file_of(1024)};
    unsigned surveys = 0, evictions = 0;
    (void)state;
    fill();
    sqlite3_trace_v2(archive.db, SQLITE_TRACE_STMT, count_survey, &surveys);
    while (evictions < 64) {
        archive.has_evicted = false;
        for (int i = 0; i < 48; i++)
            change("/one", "", write);
        write_records();
        evictions += archive.has_evicted;
    }
    sqlite3_trace_v2(archive.db, 0, NULL, NULL);
    assert_in_range(surveys, 1, evictions / 2);
}

/* ---- Forgetting, whose work is also outside SQLite ---- */

static uint64_t comparisons;

int __real_strncmp(const char *a, const char *b, size_t bytes);
int __wrap_strncmp(const char *a, const char *b, size_t bytes);

int __wrap_strncmp(const char *a, const char *b, size_t bytes)
{
    comparisons++;
    return __real_strncmp(a, b, bytes);
}

/* Each has brought the secret along from a directory of its own. */
static uint64_t forget_after_deployments(unsigned first, unsigned end)
{
    const struct record_version dir = {.ino = 2, .mode = S_IFDIR};
    char release[32], secret[64];
    for (unsigned i = first; i < end; i++) {
        struct record_head head = {.kind = RECORD_CREATE, .after = file_of(10)};
        head.after.ino += i;
        snprintf(release, sizeof(release), "/releases/%u", i);
        snprintf(secret, sizeof(secret), "%s/secret", release);
        change(secret, "", head);
        head = (struct record_head){
            .kind = RECORD_EXCHANGE, .flags = RECORD_SUBTREE, .before = dir, .after = dir};
        change(release, "/live", head);
        head.flags |= RECORD_SECOND;
        change("/live", release, head);
    }
    write_records();
    comparisons = 0;
    change("/live/secret", "",
           (struct record_head){.kind = RECORD_FORGET, .flags = RECORD_SUBTREE});
    write_records();
    sqlite3_stmt *s = archive_query(&archive,
                                    "SELECT max(length(records) - length(path)) FROM item"
                                    " WHERE NOT kind & 4",
                                    "");
    assert_int_equal(archive_run(&archive, s), sizeof(struct record_head) + 2); /* no content */
    return comparisons;
}

static void forgetting_is_linear_in_the_renames_of_directories(void **state)
{
    (void)state;
    archive.limit_bytes = FULL_BYTES;
    uint64_t few = forget_after_deployments(0, 100);
    assert_in_range(forget_after_deployments(100, 1000), few, 12 * few);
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
        TEST(deleting_a_tree_is_linear),
        TEST(other_bulk_changes_cost_a_bounded_amount_each),
        TEST(evicting_the_oldest_reads_each_of_their_pages_once),
        TEST(a_large_busy_file_does_not_cause_a_survey_for_each_eviction),
        TEST(forgetting_is_linear_in_the_renames_of_directories),
    };
    vfs_register();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
