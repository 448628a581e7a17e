/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "daemon/outage.h"

enum { TIMEOUT = 5000 };

static bool after(struct outage *o, enum outage_sample sample, uint64_t elapsed_us)
{
    outage_observe(o, sample, elapsed_us);
    return outage_falls_back(o, TIMEOUT);
}

static void only_the_lack_of_a_quorum_begins_a_fallback(void **state)
{
    (void)state;
    struct outage o = {0};
    assert_false(after(&o, OUTAGE_UNDECIDED, TIMEOUT));
    assert_false(after(&o, OUTAGE_STUCK, TIMEOUT));
    assert_false(after(&o, OUTAGE_ADVANCING, TIMEOUT));
    assert_true(after(&o, OUTAGE_NO_QUORUM, 0));
}

static void it_lasts_until_a_barrier_passes(void **state)
{
    (void)state;
    struct outage o = {0};
    assert_true(after(&o, OUTAGE_NO_QUORUM, 0));
    assert_true(after(&o, OUTAGE_UNDECIDED, TIMEOUT));
    for (int i = 0; i < 3; i++) {
        assert_true(after(&o, OUTAGE_STUCK, TIMEOUT - 1));
        assert_true(after(&o, OUTAGE_ADVANCING, TIMEOUT));
    }
    assert_false(after(&o, OUTAGE_OVER, 0));
    assert_false(after(&o, OUTAGE_ADVANCING, 0));
}

static void a_node_that_is_stuck_serves_nothing(void **state)
{
    (void)state;
    struct outage o = {0};
    assert_true(after(&o, OUTAGE_NO_QUORUM, 0));
    assert_true(after(&o, OUTAGE_STUCK, TIMEOUT - 1));
    assert_true(after(&o, OUTAGE_UNDECIDED, 1)); /* reconnecting is no progress */
    assert_false(after(&o, OUTAGE_STUCK, 1));
    assert_false(after(&o, OUTAGE_UNDECIDED, 1));
    assert_true(after(&o, OUTAGE_ADVANCING, 1));
    assert_false(after(&o, OUTAGE_STUCK, TIMEOUT));
    assert_true(after(&o, OUTAGE_NO_QUORUM, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_lack_of_a_quorum_begins_a_fallback),
        cmocka_unit_test(it_lasts_until_a_barrier_passes),
        cmocka_unit_test(a_node_that_is_stuck_serves_nothing),
    };
    return cmocka_run_group_tests_name("outage", tests, NULL, NULL);
}
