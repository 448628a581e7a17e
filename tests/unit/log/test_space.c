/* SPDX-License-Identifier: MIT */
/* test_space.c - segments are made ahead, and what becomes of a log whose disk is full. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "disk.h"
#include "fixture.h"
#include "raft/log/log_state.h"

enum { SEGMENT = 16 * 1024, ENTRY = 1000 };

static const uint32_t entry[] = {ENTRY};
static const uint32_t much[] = {ENTRY, ENTRY, ENTRY, ENTRY, ENTRY, ENTRY, ENTRY, ENTRY};

static void a_moment(void)
{
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

/* The inode of a file of the log, once it is there. */
static ino_t wait_for(struct fixture *f, const char *name)
{
    char path[FIXTURE_PATH_BYTES * 2];
    struct stat st;
    snprintf(path, sizeof(path), "%s/%s", f->dir, name);
    while (stat(path, &st) < 0)
        a_moment();
    return st.st_ino;
}

static bool exists(struct fixture *f, const char *name)
{
    char path[FIXTURE_PATH_BYTES * 2];
    snprintf(path, sizeof(path), "%s/%s", f->dir, name);
    return access(path, F_OK) == 0;
}

static uint64_t submit(struct fixture *f)
{
    return fixture_submit(f, &(struct fixture_write){.term = 1, .count = 1, .bytes = entry});
}

/* As the driver does: writes while the log has room, and one more. */
static void use_up_room(struct fixture *f)
{
    while (raft_log_room_bytes(f->log) >= ENTRY)
        fixture_wait_durable(f, submit(f));
    fixture_wait_durable(f, submit(f));
}

/* Whether another entry can be written, if only to the reserve. Waits for the preallocator. */
static bool has_place(struct raft_log *log)
{
    uint32_t sectors = format_sectors(LOG_BATCH_OVERHEAD_BYTES + format_record_bytes(ENTRY));
    for (;; a_moment()) {
        pthread_mutex_lock(&log->lock);
        bool has = log_find_room(log, sectors) != LOG_ROOM_NONE, full = log->full;
        pthread_mutex_unlock(&log->lock);
        if (has || full)
            return has;
    }
}

/* A write that finds no place: its id. Everything before it is durable. */
static uint64_t fill(struct fixture *f)
{
    while (has_place(f->log))
        fixture_wait_durable(f, submit(f));
    return submit(f);
}

static void open_with_reserve(struct fixture *f)
{
    f->segment_bytes = SEGMENT;
    disk_set_room(DISK_PLAIN, UINT32_MAX);
    fixture_open(f, true);
    wait_for(f, "reserve");
}

static void the_next_segment_is_there_before_it_is_needed(void **state)
{
    struct fixture *f = *state;
    open_with_reserve(f);
    assert_false(exists(f, "spare"));
    for (uint32_t i = 0; i < 5; i++)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    ino_t spare = wait_for(f, "spare"), reserve = wait_for(f, "reserve");
    fixture_reopen(f); /* what was made ahead is still good */
    for (uint32_t i = 0; i < 10; i++)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    assert_int_equal(wait_for(f, "00000002.seg"), spare);
    assert_int_equal(wait_for(f, "reserve"), reserve);
    fixture_reopen(f);
}

static void idle_logs_write_nothing(void **state)
{
    struct fixture *f = *state;
    open_with_reserve(f);
    for (uint32_t full = 0; full < 2; full++) {
        if (full) {
            disk_set_room(DISK_PLAIN, 0);
            for (uint32_t i = 0; i < 5; i++)
                fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
            fixture_wait_space(f, true);
        }
        uint64_t changes = disk_changes();
        for (uint32_t i = 0; i < (full ? 1200 : 100); i++) /* longer than until it is tried again */
            a_moment();
        assert_int_equal(disk_changes(), changes);
    }
    disk_set_room(DISK_PLAIN, UINT32_MAX);
    fixture_wait_space(f, false);
    fixture_reopen(f);
}

static void the_reserve_is_used_on_a_full_disk(struct fixture *f, enum disk_kind kind)
{
    open_with_reserve(f);
    disk_set_room(kind, 0);
    while (raft_log_room_bytes(f->log) >= 2 * ENTRY)
        fixture_wait_durable(f, submit(f));
    fixture_wait_space(f, true);
    assert_true(exists(f, "reserve"));
    assert_false(exists(f, "spare"));

    for (uint32_t i = 0; i < 6; i++)
        fixture_wait_durable(f, submit(f));
    assert_false(exists(f, "reserve"));
    assert_true(raft_log_room_bytes(f->log) < 0); /* though the reserve is not used up */

    uint64_t stuck = fill(f);
    disk_set_room(kind, 3);
    fixture_wait_space(f, false);
    fixture_wait_durable(f, stuck);
    wait_for(f, "reserve"); /* that write may have taken the first new one */
    fixture_read_all(f);
    fixture_reopen(f);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
    for (uint32_t i = 0; i < 40; i++)
        fixture_append(f, 2, RAFT_ENTRY_COMMAND, ENTRY);
    fixture_reopen(f);
}

static void a_full_disk(void **state)
{
    the_reserve_is_used_on_a_full_disk(*state, DISK_PLAIN);
}

static void a_quota(void **state)
{
    the_reserve_is_used_on_a_full_disk(*state, DISK_QUOTA);
}

static void a_full_disk_that_cannot_allocate(void **state)
{
    the_reserve_is_used_on_a_full_disk(*state, DISK_NO_ALLOCATE);
}

static void without_even_a_reserve_the_end_of_the_segment_is_kept(void **state)
{
    struct fixture *f = *state;
    f->segment_bytes = SEGMENT;
    disk_set_room(DISK_PLAIN, 1);
    fixture_open(f, true);
    use_up_room(f);
    fixture_wait_space(f, true);
    assert_false(exists(f, "reserve"));
    fixture_wait_durable(
        f, fixture_submit(f, &(struct fixture_write){.hard = {.term = 2, .vote = 1}}));
    uint64_t stuck = fill(f);
    disk_set_room(DISK_PLAIN, 3);
    fixture_wait_space(f, false);
    fixture_wait_durable(f, stuck);
    fixture_reopen(f);
}

/* It is submitted before the log has tried to make its next segment. */
static void a_burst_within_the_room_is_written(void **state)
{
    struct fixture *f = *state;
    uint64_t id = 0;
    uint32_t count = 0;
    open_with_reserve(f);
    disk_set_room(DISK_PLAIN, 0);
    for (; raft_log_room_bytes(f->log) >= 0; count++)
        id = submit(f);
    assert_in_range(count, 2, SEGMENT / ENTRY + 1);
    fixture_wait_durable(f, id);
    fixture_wait_space(f, true);
    fixture_wait_durable(f, submit(f)); /* as a delete would be */
    fixture_reopen(f);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
}

static void dropped_segments_make_room(void **state)
{
    struct fixture *f = *state;
    open_with_reserve(f);
    for (uint32_t i = 0; i < 60; i++)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    disk_set_room(DISK_PLAIN, 0);
    uint64_t stuck = fill(f), index = f->model.last_index - 1;
    fixture_wait_space(f, true);
    raft_log_compact(f->log, index);
    fixture_wait_space(f, false);
    fixture_wait_durable(f, stuck);
    fixture_close(f);
    fixture_open_compacted(f, index);
}

/* However many there are, as long as each segment can go once the next one is begun. */
static void a_full_log_recycles_its_segments(void **state)
{
    struct fixture *f = *state;
    uint64_t first, last, index = 0;
    open_with_reserve(f);
    ino_t files[] = {wait_for(f, "00000001.seg"), wait_for(f, "reserve")};
    disk_set_room(DISK_PLAIN, 0);
    for (uint64_t number = 2; number < 8; number++) {
        do
            fixture_wait_durable(f, submit(f));
        while (fixture_segments(f, &first, &last) == 1);
        assert_int_equal(last, number);
        index = raft_log_old_index(f->log);
        raft_log_compact(f->log, index);
        assert_int_equal(wait_for(f, "reserve"), files[number % 2]);
    }
    fixture_close(f);
    fixture_open_compacted(f, index);
    assert_false(f->recovered.torn); /* nothing is left of the segment's former batches */
    disk_set_room(DISK_PLAIN, UINT32_MAX);
}

/* It has not tried to make another yet, so it does not know that the disk is full. */
static void a_log_that_starts_in_its_reserve_recycles_too(void **state)
{
    struct fixture *f = *state;
    uint64_t first, last;
    open_with_reserve(f);
    ino_t file = wait_for(f, "00000001.seg");
    disk_set_room(DISK_PLAIN, 0);
    do
        fixture_wait_durable(f, submit(f));
    while (fixture_segments(f, &first, &last) == 1);
    uint64_t index = raft_log_old_index(f->log);
    fixture_close(f);
    fixture_open(f, false);
    raft_log_compact(f->log, index);
    while (exists(f, "00000001.seg"))
        a_moment();
    assert_true(exists(f, "reserve.new") || exists(f, "reserve"));
    assert_int_equal(wait_for(f, "reserve"), file);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
}

/* The process ended right after the segment had lost its name, with all its batches still in it. */
static void recycling_goes_on_at_the_next_start(void **state)
{
    struct fixture *f = *state;
    char segment[FIXTURE_PATH_BYTES * 2], recycled[FIXTURE_PATH_BYTES * 2];
    uint64_t first, last;
    open_with_reserve(f);
    ino_t file = wait_for(f, "00000001.seg");
    disk_set_room(DISK_PLAIN, 0);
    do
        fixture_wait_durable(f, submit(f));
    while (fixture_segments(f, &first, &last) == 1);
    uint64_t index = raft_log_old_index(f->log);
    fixture_close(f);
    fixture_segment(f, 1, segment);
    snprintf(recycled, sizeof(recycled), "%s/reserve.new", f->dir);
    assert_int_equal(rename(segment, recycled), 0);

    fixture_open_compacted(f, index);
    fixture_close(f); /* which may interrupt it again */
    assert_true(exists(f, "reserve.new") || exists(f, "reserve"));
    fixture_open_compacted(f, index);
    do
        fixture_wait_durable(f, submit(f));
    while (!exists(f, "00000003.seg"));
    assert_int_equal(wait_for(f, "00000003.seg"), file);
    fixture_close(f);
    fixture_open_compacted(f, index);
    assert_false(f->recovered.torn);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
}

static void a_restart_may_use_the_reserve(void **state)
{
    struct fixture *f = *state;
    uint64_t first, last;
    open_with_reserve(f);
    for (uint32_t i = 0; i < 60; i++)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    disk_set_room(DISK_PLAIN, 0);
    use_up_room(f);
    fixture_submit(f, &(struct fixture_write){.restart_index = 500, .restart_term = 1});
    uint64_t id = fixture_submit(f, &(struct fixture_write){.term = 2, .count = 8, .bytes = much});
    fixture_wait_durable(f, id); /* the old segments went, and made room */
    fixture_segments(f, &first, &last);
    fixture_reopen(f);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
}

/* What found no room was never acknowledged. */
static void closing_gives_up_what_finds_no_room(void **state)
{
    struct fixture *f = *state;
    open_with_reserve(f);
    disk_set_room(DISK_PLAIN, 0);
    fill(f);
    f->model.last_index--;
    fixture_reopen(f);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
    for (uint32_t i = 0; i < 20; i++)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    fixture_reopen(f);
}

/* One write fails until the log is closed, and what comes after it would not: no gap is left. */
static void closing_gives_up_all_behind_a_write_that_fails(void **state)
{
    struct fixture *f = *state;
    open_with_reserve(f);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    disk_fail_writes(4 * ENTRY);
    fixture_submit(f, &(struct fixture_write){.term = 1, .count = 8, .bytes = much});
    while (disk_failures() == 0)
        a_moment();
    submit(f);
    fixture_close(f);
    disk_fail_writes(UINT32_MAX);
    f->model.last_index -= 9;
    fixture_open(f, false);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, ENTRY);
    fixture_reopen(f);
}

static void unfinished_files_go_at_the_next_start(void **state)
{
    struct fixture *f = *state;
    char path[FIXTURE_PATH_BYTES * 2];
    open_with_reserve(f);
    fixture_close(f);
    snprintf(path, sizeof(path), "%s/spare.new", f->dir);
    fixture_store(path, "half", 4);
    snprintf(path, sizeof(path), "%s/reserve", f->dir);
    fixture_store(path, "too short", 9);
    fixture_open(f, false);
    assert_false(exists(f, "spare.new"));
    struct stat st;
    while (stat(path, &st) < 0 || st.st_size != SEGMENT)
        a_moment();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_next_segment_is_there_before_it_is_needed),
        TEST(idle_logs_write_nothing),
        TEST(a_full_disk),
        TEST(a_quota),
        TEST(a_full_disk_that_cannot_allocate),
        TEST(without_even_a_reserve_the_end_of_the_segment_is_kept),
        TEST(a_burst_within_the_room_is_written),
        TEST(dropped_segments_make_room),
        TEST(a_full_log_recycles_its_segments),
        TEST(a_log_that_starts_in_its_reserve_recycles_too),
        TEST(recycling_goes_on_at_the_next_start),
        TEST(a_restart_may_use_the_reserve),
        TEST(closing_gives_up_what_finds_no_room),
        TEST(closing_gives_up_all_behind_a_write_that_fails),
        TEST(unfinished_files_go_at_the_next_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
