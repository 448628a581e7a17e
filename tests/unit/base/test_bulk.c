/* SPDX-License-Identifier: MIT */
/* bulk.h: when a large command is charged its time in flight. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/bulk.h"

static void only_a_small_change_during_the_flight_counts(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    assert_int_equal(bulk_meter_land(&meter, 100, 99, 200), 0);
    assert_int_equal(bulk_meter_land(&meter, 300, 350, 400), 100);
    assert_int_equal(bulk_meter_land(&meter, 500, 350, 600), 0);
}

static void shared_time_counts_once_and_an_outage_not_in_full(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    assert_int_equal(bulk_meter_land(&meter, 100, 150, 200), 100);
    assert_int_equal(bulk_meter_land(&meter, 100, 150, 230), 30);
    assert_int_equal(bulk_meter_land(&meter, 100, 150, 5000000), BULK_MOST_CHARGE_US);
}

static void a_session_does_not_hide_the_changes_of_others(void **state)
{
    (void)state;
    struct small_changes seen = {0};
    small_changes_note(&seen, 1, 10);
    assert_int_equal(small_changes_of_others_us(&seen, 1), 0);
    small_changes_note(&seen, 2, 20);
    small_changes_note(&seen, 2, 30);
    assert_int_equal(small_changes_of_others_us(&seen, 1), 30);
    assert_int_equal(small_changes_of_others_us(&seen, 2), 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_small_change_during_the_flight_counts),
        cmocka_unit_test(shared_time_counts_once_and_an_outage_not_in_full),
        cmocka_unit_test(a_session_does_not_hide_the_changes_of_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
