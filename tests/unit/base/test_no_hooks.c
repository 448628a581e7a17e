/* SPDX-License-Identifier: MIT */
/* The programs that users run obey no environment variable of the tests, and skip their checks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/debug_assert.h"
#include "base/rare.h"
#include "base/stretch.h"

static void no_path_is_forced(void **state)
{
    (void)state;
    assert_int_equal(setenv("RAFTFS_RARE_SEED", "1", 1), 0);
    for (unsigned i = 0; i < 1000 * RARE_PATHS; i++)
        assert_false(rare(i % RARE_PATHS));
}

static void no_deadline_is_stretched(void **state)
{
    (void)state;
    assert_int_equal(setenv("RAFTFS_STRETCH", "20", 1), 0);
    assert_int_equal(stretched(250), 250);
}

bool is_defined_nowhere(void);

static void no_debug_assertion_is_evaluated(void **state)
{
    (void)state;
    int counter = 0;
    debug_assert(is_defined_nowhere());
    assert_int_equal(count_down(counter), -1);
    assert_int_equal(count_down_by(counter, 2), -3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_path_is_forced),
        cmocka_unit_test(no_deadline_is_stretched),
        cmocka_unit_test(no_debug_assertion_is_evaluated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
