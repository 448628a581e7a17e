/* SPDX-License-Identifier: MIT */
/* daemon/timeouts.c: requests time out while they fail and none of their kind succeeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/timeout_cap.h"
#include "daemon/timeouts.h"

static struct timeouts timeouts;
static struct timeouts_sample sample;
static uint64_t now_us;

static int setup(void **state)
{
    (void)state;
    timeouts = (struct timeouts){0};
    sample = (struct timeouts_sample){0};
    return 0;
}

static struct timing_out after(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++)
        timeouts_observe(&timeouts, sample, now_us += 1000000);
    return timeouts_found(&timeouts);
}

static void a_long_wait_counts_only_once_it_fails(void **state)
{
    (void)state;
    sample.changes.waits = sample.has_backlog = true;
    assert_false(timing_out_any(after(TIMEOUT_CAP_S - 2)));
    sample.changes.failed++;
    assert_true(after(1).changes);
    sample.changes.advanced++;
    assert_false(timing_out_any(after(TIMEOUT_CAP_S - 2)));
}

static void a_long_timeout_does_not_delay_the_finding(void **state)
{
    (void)state;
    sample.changes.waits = sample.has_backlog = true;
    assert_true(after(TIMEOUT_CAP_S + 1).changes);
}

static void reads_that_succeed_excuse_no_changes(void **state)
{
    (void)state;
    for (unsigned at = 0; at <= STALL_S; at++) {
        sample.changes.failed++;
        sample.reads.advanced++;
        assert_int_equal(after(1).changes, at == STALL_S);
    }
    assert_false(after(1).reads);
    assert_false(after(STALL_PAUSE_S).changes);
}

static void they_last_as_long_as_the_backlog_that_they_met(void **state)
{
    (void)state;
    sample.has_backlog = true;
    assert_false(after(60).reads);
    sample.reads.failed++;
    assert_false(after(STALL_S).reads);
    assert_true(after(60).reads);
    sample.has_backlog = false;
    assert_true(after(1).reads);
    sample.has_backlog = true;
    assert_false(after(STALL_PAUSE_S).reads);
}

/* With so many reads in each of these seconds. */
static bool partly_after(unsigned seconds, unsigned passed, unsigned failed)
{
    while (seconds-- > 0) {
        sample.reads.advanced += passed;
        sample.reads.failed += failed;
        after(1);
    }
    struct timing_out worst = timeouts_worst(&timeouts);
    assert_false(worst.changes);
    return worst.reads && worst.partly;
}

static void a_quarter_and_at_least_five_are_reported(void **state)
{
    (void)state;
    assert_false(partly_after(4, 1, 1));
    assert_true(partly_after(1, 1, 1));
    assert_false(partly_after(60, 4, 1));
    assert_true(partly_after(60, 3, 1));
    assert_false(timing_out_any(timeouts_found(&timeouts)));
    assert_true(partly_after(TIMEOUTS_WINDOW_S / 2 - 1, 0, 0));
    assert_false(partly_after(1, 0, 0));
}

static void an_outage_that_is_over_is_forgotten(void **state)
{
    (void)state;
    assert_false(partly_after(20, 0, 100));
    assert_false(partly_after(1, 1, 100));
    assert_false(partly_after(2, 1, 0));
    assert_true(partly_after(1, 0, 1));
    timeouts_excuse(&timeouts);
    assert_false(partly_after(1, 1, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_long_wait_counts_only_once_it_fails, setup),
        cmocka_unit_test_setup(a_long_timeout_does_not_delay_the_finding, setup),
        cmocka_unit_test_setup(reads_that_succeed_excuse_no_changes, setup),
        cmocka_unit_test_setup(they_last_as_long_as_the_backlog_that_they_met, setup),
        cmocka_unit_test_setup(a_quarter_and_at_least_five_are_reported, setup),
        cmocka_unit_test_setup(an_outage_that_is_over_is_forgotten, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
