/* SPDX-License-Identifier: MIT */
/* Batches are whole blocks, and no block that holds one is written again (format.h). */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "disk.h"
#include "fixture.h"
#include "raft/log/format.h"

enum { MAX_FILES = 256, ENTRIES = 300 };

static bool is_zero(const struct disk_step *step)
{
    return step->data[0] == 0 && memcmp(step->data, step->data + 1, step->bytes - 1) == 0;
}

static void check_recorded_writes(void)
{
    uint64_t ends[MAX_FILES] = {0};
    uint32_t count, writes = 0;
    struct disk_step *steps = disk_recorded(&count);
    for (uint32_t i = 0; i < count; i++) {
        const struct disk_step *step = &steps[i];
        if (step->kind != DISK_WRITE || is_zero(step))
            continue;
        assert_in_range(step->file, 0, MAX_FILES - 1);
        assert_true(step->offset >= ends[step->file]);
        ends[step->file] = step->offset + step->bytes;
        assert_int_equal(ends[step->file] % FORMAT_BLOCK_BYTES, 0);
        assert_int_equal(step->offset % FORMAT_BLOCK_BYTES, 0);
        writes++;
    }
    assert_true(writes >= ENTRIES);
    disk_free(steps, count);
}

/* Sizes step across a block boundary, so that the padding has every length around it. */
static void append_entries_and_votes(struct fixture *f)
{
    for (uint32_t i = 0; i < ENTRIES; i++) {
        uint32_t bytes = i < 100 ? 3460 + i : i < 200 ? 3860 + i : 37 * i;
        uint64_t term = 2 + i / 7;
        struct fixture_write write = {.term = term, .count = 1, .bytes = &bytes};
        if (i % 7 == 0)
            write.hard = (struct raft_hard_state){.term = term, .vote = i};
        fixture_wait_durable(f, fixture_submit(f, &write));
    }
}

static void test_no_block_is_written_twice(void **state)
{
    struct fixture *f = *state;
    f->block_bytes = 0;
    disk_record(f->dir, NULL, 0);
    fixture_open(f, true);
    append_entries_and_votes(f);
    fixture_read_all(f);
    fixture_close(f);
    check_recorded_writes();
    fixture_open(f, false);
}

static void test_padding_repeats_the_vote_of_its_own_batch(void **state)
{
    struct fixture *f = *state;
    f->block_bytes = 0;
    fixture_open(f, true);
    for (uint64_t term = 1; term <= 40; term++) {
        const struct fixture_write vote = {.hard = {.term = term, .vote = 100 + term}};
        fixture_wait_durable(f, fixture_submit(f, &vote));
        fixture_reopen(f);
    }
}

static void test_a_log_without_padding_is_continued(void **state)
{
    struct fixture *f = *state;
    disk_record(f->dir, NULL, 0);
    fixture_open(f, true);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, 100);
    fixture_close(f);
    f->block_bytes = 0;
    fixture_open(f, false);
    append_entries_and_votes(f);
    fixture_close(f);

    uint32_t count, unaligned_ends = 0;
    struct disk_step *steps = disk_recorded(&count);
    for (uint32_t i = 0; i < count; i++)
        unaligned_ends += steps[i].kind == DISK_WRITE &&
                          (steps[i].offset + steps[i].bytes) % FORMAT_BLOCK_BYTES != 0;
    disk_free(steps, count);
    assert_int_equal(unaligned_ends, 2); /* the header and the old batch */
    fixture_open(f, false);
}

/* ---- What a start writes ---- */

enum { SEGMENT = 16 * FORMAT_BLOCK_BYTES, LAST_BATCH_AT = 2 * FORMAT_BLOCK_BYTES };

/* After the header's block, a batch of one block and a batch of two. The caller frees the image. */
static uint8_t *make_segment(struct fixture *f, char path[FIXTURE_PATH_BYTES * 2])
{
    uint32_t bytes;
    f->block_bytes = 0;
    f->segment_bytes = SEGMENT;
    fixture_open(f, true);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, 100);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, 5000);
    fixture_close(f);
    fixture_segment(f, 0, path);
    return fixture_load(path, &bytes);
}

/* Opens the log: it writes just these bytes of its segment, and then syncs it. */
static void check_start(struct fixture *f, uint32_t offset, uint32_t bytes)
{
    uint32_t count, written = 0;
    bool synced = false;
    disk_record(f->dir, &(struct disk_name){.name = "00000001.seg"}, 1);
    fixture_open(f, false);
    fixture_close(f);
    disk_set_medium(NULL);
    struct disk_step *steps = disk_recorded(&count);
    for (const struct disk_step *step = steps; step < steps + count; step++) {
        if (step->file == 0 && step->kind == DISK_WRITE) {
            assert_int_equal(step->offset, offset + written);
            written += step->bytes;
        }
        if (step->file == 0 && (step->kind == DISK_WRITE || step->kind == DISK_SYNC))
            synced = step->kind == DISK_SYNC;
    }
    disk_free(steps, count);
    assert_int_equal(written, bytes);
    assert_true(synced);
}

static void test_a_start_leaves_acknowledged_blocks_alone(void **state)
{
    struct fixture *f = *state;
    char path[FIXTURE_PATH_BYTES * 2];
    uint8_t *image = make_segment(f, path);
    check_start(f, 0, 0);

    memset(image + LAST_BATCH_AT + FORMAT_BLOCK_BYTES, 0, FORMAT_BLOCK_BYTES); /* torn */
    fixture_store(path, image, SEGMENT);
    f->model.last_index--;
    check_start(f, LAST_BATCH_AT, FORMAT_BLOCK_BYTES);
    memory_free(image);
}

/* As after a failed sync. */
static void test_a_start_writes_what_only_the_page_cache_has(void **state)
{
    struct fixture *f = *state;
    char path[FIXTURE_PATH_BYTES * 2], medium[FIXTURE_PATH_BYTES * 2];
    uint8_t *image = make_segment(f, path);
    snprintf(medium, sizeof(medium), "%s/medium", f->top);
    memset(image + LAST_BATCH_AT + FORMAT_BLOCK_BYTES, 0, FORMAT_BLOCK_BYTES);
    fixture_store(medium, image, SEGMENT);
    memory_free(image);
    disk_set_medium(medium);
    check_start(f, LAST_BATCH_AT + FORMAT_BLOCK_BYTES, FORMAT_BLOCK_BYTES);

    assert_int_equal(unlink(medium), 0); /* no direct read: all of the batch */
    disk_set_medium(medium);
    check_start(f, LAST_BATCH_AT, 2 * FORMAT_BLOCK_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

enum { BULK_SEGMENT_BYTES = 1024 * 1024, BULK_ENTRY_BYTES = 100 * 1024 };

/* Appends entries of that size until the log has its third segment. Returns the zeroes written. */
static uint64_t zeroes_for_two_segments(struct fixture *f, uint32_t entry_bytes)
{
    uint64_t first, last, zeroes = 0;
    uint32_t count;
    f->block_bytes = 0;
    f->segment_bytes = BULK_SEGMENT_BYTES;
    fixture_open(f, true);
    fixture_close(f); /* the first segment is always zeroed */
    disk_record(f->dir, NULL, 0);
    fixture_open(f, false);
    while (fixture_segments(f, &first, &last) < 3)
        fixture_append(f, 1, RAFT_ENTRY_COMMAND, entry_bytes);
    fixture_close(f);
    struct disk_step *steps = disk_recorded(&count);
    for (uint32_t i = 0; i < count; i++)
        zeroes += steps[i].kind == DISK_WRITE && is_zero(&steps[i]) ? steps[i].bytes : 0;
    disk_free(steps, count);
    return zeroes;
}

static void test_segments_for_small_batches_are_zeroed(void **state)
{
    assert_true(zeroes_for_two_segments(*state, 32 * 1024) >= UINT64_C(2) * BULK_SEGMENT_BYTES);
}

static void test_segments_for_large_batches_are_zeroed_if_they_cannot_be_allocated(void **state)
{
    disk_set_room(DISK_NO_ALLOCATE, UINT32_MAX);
    uint64_t zeroes = zeroes_for_two_segments(*state, BULK_ENTRY_BYTES);
    disk_set_room(DISK_PLAIN, UINT32_MAX);
    assert_true(zeroes >= UINT64_C(2) * BULK_SEGMENT_BYTES);
}

/* A block that a power cut has kept from the disk is still unwritten, like the one punched here. */
static void test_a_torn_batch_is_found_in_a_segment_that_was_only_allocated(void **state)
{
    struct fixture *f = *state;
    char path[FIXTURE_PATH_BYTES * 2];
    assert_int_equal(zeroes_for_two_segments(f, BULK_ENTRY_BYTES), 0);
    fixture_segment(f, 0, path);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    assert_int_equal(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                               (off_t)8 * FORMAT_BLOCK_BYTES, FORMAT_BLOCK_BYTES),
                     0);
    close(fd);
    f->model.last_index--;
    fixture_open(f, false);
    assert_true(f->recovered.torn);
    fixture_append(f, 1, RAFT_ENTRY_COMMAND, 100);
    fixture_reopen(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_no_block_is_written_twice),
        TEST(test_padding_repeats_the_vote_of_its_own_batch),
        TEST(test_a_log_without_padding_is_continued),
        TEST(test_a_start_leaves_acknowledged_blocks_alone),
        TEST(test_a_start_writes_what_only_the_page_cache_has),
        TEST(test_segments_for_small_batches_are_zeroed),
        TEST(test_segments_for_large_batches_are_zeroed_if_they_cannot_be_allocated),
        TEST(test_a_torn_batch_is_found_in_a_segment_that_was_only_allocated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
