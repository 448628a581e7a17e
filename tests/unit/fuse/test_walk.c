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

static void what_was_noted_is_taken_once(void **state)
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
    assert_int_equal(walk_take(&walk, THREAD + WALK_THREADS), 0); /* the same place */
    assert_int_equal(walk_take(&walk, THREAD), NODEID);
    assert_int_equal(walk_take(&walk, THREAD + 1), NODEID + 1);
    walk_note(&walk, THREAD, NODEID);
    walk_note(&walk, THREAD + WALK_THREADS, NODEID + 1);
    assert_int_equal(walk_take(&walk, THREAD), 0);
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
        cmocka_unit_test_setup(what_was_noted_is_taken_once, clear),
        cmocka_unit_test_setup(the_last_note_counts, clear),
        cmocka_unit_test_setup(threads_do_not_share_notes, clear),
        cmocka_unit_test_setup(an_unknown_thread_has_none, clear),
    };
    return cmocka_run_group_tests_name("walk", tests, NULL, NULL);
}
