/* SPDX-License-Identifier: MIT */
/* test_summary.c - a log opens from the summary of its last close, unless that does not fit. */
#include <errno.h>

#include "base/memory.h"
#include "fixture.h"
#include "formats/handover.h"

enum { SMALL = 8 * 1024, ENTRY = 1000 };

static struct handover summary, predecessor;

static void append_many(struct fixture *f, uint64_t term, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        fixture_append(f, term, i % 7 == 3 ? RAFT_ENTRY_CONFIG : RAFT_ENTRY_COMMAND, ENTRY);
}

static void write_and_wait(struct fixture *f, struct fixture_write write)
{
    fixture_wait_durable(f, fixture_submit(f, &write));
}

static struct fixture *create(void **state)
{
    struct fixture *f = *state;
    f->segment_bytes = SMALL;
    f->summary = &summary;
    f->predecessor = &predecessor;
    fixture_open(f, true);
    append_many(f, 1, 20);
    return f;
}

static void close_and_hand_over(struct fixture *f)
{
    fixture_close(f);
    handover_free(&predecessor);
    predecessor = summary;
    summary = (struct handover){0};
}

/* Flips a bit in the oldest segment's header, which only a replay reads. */
static void flip_oldest_header(struct fixture *f)
{
    char path[FIXTURE_PATH_BYTES * 2];
    uint64_t first, last;
    uint32_t bytes;
    assert_true(fixture_segments(f, &first, &last) > 1);
    fixture_segment(f, first, path);
    uint8_t *segment = fixture_load(path, &bytes);
    segment[20] ^= 1;
    fixture_store(path, segment, bytes);
    memory_free(segment);
}

static void reopen_without_replay(struct fixture *f, uint64_t compacted)
{
    close_and_hand_over(f);
    flip_oldest_header(f);
    fixture_open_compacted(f, compacted);
    flip_oldest_header(f);
}

static int teardown(void **state)
{
    int status = fixture_teardown(state);
    handover_free(&summary);
    handover_free(&predecessor);
    return status;
}

static void it_follows_every_kind_of_write(void **state)
{
    struct fixture *f = create(state);
    reopen_without_replay(f, 0);
    append_many(f, 2, 20);
    write_and_wait(f, (struct fixture_write){.truncate_from = 17, .hard = {.term = 3, .vote = 9}});
    reopen_without_replay(f, 0);
    append_many(f, 3, 30);
    raft_log_compact(f->log, 7); /* five entries fill a segment */
    fixture_wait_first(f, 2);
    reopen_without_replay(f, 7);
    write_and_wait(f, (struct fixture_write){.restart_index = 100, .restart_term = 4});
    append_many(f, 4, 20);
    close_and_hand_over(f);
    fixture_open(f, false);
    append_many(f, 5, 5);
    f->predecessor = NULL; /* what was written after a summary replays, too */
    fixture_reopen(f);
}

static void an_outdated_one_is_ignored(void **state)
{
    struct fixture *f = create(state);
    close_and_hand_over(f);
    fixture_open(f, false);
    fixture_append(f, 2, RAFT_ENTRY_COMMAND, 1); /* in the same segment */
    fixture_reopen(f);
    append_many(f, 2, 20);
    fixture_reopen(f);
    fixture_close(f);
    flip_oldest_header(f);
    assert_int_equal(fixture_try_open(f, false), -EUCLEAN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(it_follows_every_kind_of_write, fixture_setup, teardown),
        cmocka_unit_test_setup_teardown(an_outdated_one_is_ignored, fixture_setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
