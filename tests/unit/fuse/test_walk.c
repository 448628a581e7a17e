/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "fuse/request/last_walk.h"

enum { THREAD = 4711, NODEID = 42 };

static struct walk walk;
static time_t now_s = 1;

int __wrap_clock_gettime(clockid_t clock, struct timespec *time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = (struct timespec){.tv_sec = now_s};
    return 0;
}

static int clear(void **state)
{
    (void)state;
    last_walk_clear(&walk);
    return 0;
}

static void a_note_is_taken_only_once(void **state)
{
    (void)state;
    assert_int_equal(last_walk_take(&walk, THREAD), 0);
    last_walk_note(&walk, THREAD, NODEID);
    assert_int_equal(last_walk_take(&walk, THREAD), NODEID);
    assert_int_equal(last_walk_take(&walk, THREAD), 0);
}

static void the_last_note_counts(void **state)
{
    (void)state;
    last_walk_note(&walk, THREAD, NODEID);
    last_walk_note(&walk, THREAD, NODEID + 1);
    assert_int_equal(last_walk_take(&walk, THREAD), NODEID + 1);
}

static void threads_do_not_share_notes(void **state)
{
    (void)state;
    last_walk_note(&walk, THREAD, NODEID);
    last_walk_note(&walk, THREAD + 1, NODEID + 1);
    assert_int_equal(last_walk_take(&walk, THREAD + WALK_SETS), 0); /* the same set */
    assert_int_equal(last_walk_take(&walk, THREAD), NODEID);
    assert_int_equal(last_walk_take(&walk, THREAD + 1), NODEID + 1);
}

static void a_full_set_evicts_its_oldest(void **state)
{
    (void)state;
    const uint64_t first = UINT64_C(1) << 40; /* no thread */
    for (uint64_t i = 0; i <= WALK_WAYS; i++)
        last_walk_note(&walk, first + i * WALK_SETS, NODEID + i);
    for (uint64_t i = 0; i <= WALK_WAYS; i++)
        assert_int_equal(last_walk_take(&walk, first + i * WALK_SETS), i ? NODEID + i : 0);
}

static void thousands_of_threads_keep_their_notes(void **state)
{
    (void)state;
    const uint64_t threads = UINT64_C(3) * WALK_SETS * WALK_WAYS;
    for (uint64_t round = 0; round < 2; round++)
        for (uint64_t thread = 1; thread <= threads; thread++)
            last_walk_note(&walk, thread, thread + round);
    for (uint64_t thread = 1; thread <= threads; thread++) {
        assert_int_equal(last_walk_peek(&walk, thread), thread + 1);
        assert_int_equal(last_walk_take(&walk, thread), thread + 1);
        assert_int_equal(last_walk_take(&walk, thread), 0);
    }
}

static void notes_of_exited_threads_do_not_pile_up(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 1000; i++, now_s++)
        last_walk_note(&walk, THREAD + i * WALK_SETS, NODEID);
    assert_int_equal(walk.spilled.count, WALK_SPILLED_US / 1000000);
}

static void an_unknown_thread_has_none(void **state)
{
    (void)state;
    last_walk_note(&walk, 0, NODEID);
    assert_int_equal(last_walk_take(&walk, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_note_is_taken_only_once, clear),
        cmocka_unit_test_setup(the_last_note_counts, clear),
        cmocka_unit_test_setup(threads_do_not_share_notes, clear),
        cmocka_unit_test_setup(a_full_set_evicts_its_oldest, clear),
        cmocka_unit_test_setup(thousands_of_threads_keep_their_notes, clear),
        cmocka_unit_test_setup(notes_of_exited_threads_do_not_pile_up, clear),
        cmocka_unit_test_setup(an_unknown_thread_has_none, clear),
    };
    return cmocka_run_group_tests_name("walk", tests, NULL, NULL);
}
