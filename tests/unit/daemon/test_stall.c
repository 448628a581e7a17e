/* SPDX-License-Identifier: MIT */
/* daemon/stall.c: work is stalled while it waits or fails without advancing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "daemon/stall.h"

static struct stall stall;
static struct stall_sample sample;
static uint64_t now_us;

static int setup(void **state)
{
    (void)state;
    stall = (struct stall){0};
    sample = (struct stall_sample){0};
    return 0;
}

static bool is_stalled_after(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++)
        stall_observe(&stall, sample, now_us += 1000000);
    return stall_has_lasted(&stall, STALL_S);
}

static void waiting_work_stalls_until_it_advances(void **state)
{
    (void)state;
    assert_false(is_stalled_after(100));
    sample.waits = true;
    assert_false(is_stalled_after(STALL_S));
    assert_true(is_stalled_after(1));
    sample.advanced++;
    assert_false(is_stalled_after(1));
}

static void repeated_failures_stall_until_they_stop(void **state)
{
    (void)state;
    for (unsigned at = 0; at <= 12; at += 3) {
        sample.failed++;
        assert_int_equal(is_stalled_after(3), at >= STALL_S);
    }
    assert_false(is_stalled_after(STALL_PAUSE_S));
}

static void an_old_failure_does_not_count_against_new_work(void **state)
{
    (void)state;
    sample.failed++;
    assert_false(is_stalled_after(60));
    sample.waits = true;
    assert_false(is_stalled_after(STALL_S));
}

static void a_pause_of_the_process_does_not_count(void **state)
{
    (void)state;
    sample.waits = true;
    assert_false(is_stalled_after(1));
    now_us += UINT64_C(3600) * 1000000;
    assert_false(is_stalled_after(1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(waiting_work_stalls_until_it_advances, setup),
        cmocka_unit_test_setup(repeated_failures_stall_until_they_stop, setup),
        cmocka_unit_test_setup(an_old_failure_does_not_count_against_new_work, setup),
        cmocka_unit_test_setup(a_pause_of_the_process_does_not_count, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
