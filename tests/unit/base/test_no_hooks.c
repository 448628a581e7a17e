/* SPDX-License-Identifier: MIT */
/* The programs that users run obey none of the tests' environment variables. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_path_is_forced),
        cmocka_unit_test(no_deadline_is_stretched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
