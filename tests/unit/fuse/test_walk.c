/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fuse/request/walk.h"

enum { THREAD = 4711, NODEID = 42 };

static struct walk walk;

static int clear(void **state)
{
    (void)state;
    memset(&walk, 0, sizeof(walk));
    return 0;
}

static void a_note_is_taken_only_once(void **state)
{
    (void)state;
    assert_int_equal(walk_take(&walk, THREAD), 0);
    walk_note(&walk, THREAD, NODEID);
    assert_int_equal(walk_take(&walk, THREAD), NODEID);
    assert_int_equal(walk_take(&walk, THREAD), 0);
}

static void the_last_note_counts(void **state)
{
    (void)state;
    walk_note(&walk, THREAD, NODEID);
    walk_note(&walk, THREAD, NODEID + 1);
    assert_int_equal(walk_take(&walk, THREAD), NODEID + 1);
}

static void threads_do_not_share_notes(void **state)
{
    (void)state;
    walk_note(&walk, THREAD, NODEID);
    walk_note(&walk, THREAD + 1, NODEID + 1);
    assert_int_equal(walk_take(&walk, THREAD + WALK_SETS), 0); /* the same set */
    assert_int_equal(walk_take(&walk, THREAD), NODEID);
    assert_int_equal(walk_take(&walk, THREAD + 1), NODEID + 1);
}

static void a_full_set_evicts_its_oldest(void **state)
{
    (void)state;
    for (uint64_t i = 0; i <= WALK_WAYS; i++)
        walk_note(&walk, THREAD + i * WALK_SETS, NODEID + i);
    for (uint64_t i = 0; i <= WALK_WAYS; i++)
        assert_int_equal(walk_take(&walk, THREAD + i * WALK_SETS), i ? NODEID + i : 0);
}

static void an_unknown_thread_has_none(void **state)
{
    (void)state;
    walk_note(&walk, 0, NODEID);
    assert_int_equal(walk_take(&walk, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_note_is_taken_only_once, clear),
        cmocka_unit_test_setup(the_last_note_counts, clear),
        cmocka_unit_test_setup(threads_do_not_share_notes, clear),
        cmocka_unit_test_setup(a_full_set_evicts_its_oldest, clear),
        cmocka_unit_test_setup(an_unknown_thread_has_none, clear),
    };
    return cmocka_run_group_tests_name("walk", tests, NULL, NULL);
}
