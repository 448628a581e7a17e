/* SPDX-License-Identifier: MIT */
/* bulk.h: when a large command is charged its time in flight. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "load/bulk.h"

static uint64_t land(struct bulk_meter *meter, uint64_t sent_us, uint64_t small_us, uint64_t now_us)
{
    return bulk_meter_land(meter, sent_us, (struct bulk_contention){.small_us = small_us}, now_us);
}

static void a_small_change_during_the_flight_counts(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    assert_int_equal(land(&meter, 100, 99, 200), 0);
    assert_int_equal(land(&meter, 300, 350, 400), 100);
    assert_int_equal(land(&meter, 500, 350, 600), 0);
}

static void a_small_change_just_before_a_flight_counts_only_after_contention(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    uint64_t at = 1000;
    for (int i = 0; i < 3; i++, at += 200)
        assert_int_equal(land(&meter, at, at - 1, at + 100), 0);
    assert_int_equal(land(&meter, at, at + 1, at + 100), 100);
    for (int i = 0; i < 2 * BULK_FOLLOWERS; i++) {
        at += 200;
        assert_int_equal(land(&meter, at, at - 1, at + 100), i < BULK_FOLLOWERS ? 100 : 0);
    }
}

static void contention_is_forgotten_after_a_break(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    uint64_t at = 2 * (uint64_t)BULK_IDLE_US;
    assert_int_equal(land(&meter, 100, 150, 200), 100);
    assert_int_equal(land(&meter, at, at - 1, at + 100), 0);
}

static void shared_time_counts_once_however_long(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    assert_int_equal(land(&meter, 100, 150, 200), 100);
    assert_int_equal(land(&meter, 100, 150, 230), 30);
    assert_int_equal(land(&meter, 100, 150, 5000230), 5000000);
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

static void a_throttled_cluster_charges_a_lone_writer_and_smaller_commands(void **state)
{
    (void)state;
    struct bulk_meter meter = {0};
    const struct bulk_contention none = {0}, throttled = {.is_throttled = true};
    assert_int_equal(bulk_meter_land(&meter, 100, throttled, 200), BULK_THROTTLE_FACTOR * 100);
    assert_int_equal(bulk_meter_land(&meter, 300, none, 400), 0);
    assert_false(bulk_is_large(none, BULK_BYTES - 1));
    assert_true(bulk_is_large(throttled, BULK_THROTTLED_BYTES));
    assert_false(bulk_is_large(throttled, BULK_THROTTLED_BYTES - 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_change_during_the_flight_counts),
        cmocka_unit_test(a_small_change_just_before_a_flight_counts_only_after_contention),
        cmocka_unit_test(contention_is_forgotten_after_a_break),
        cmocka_unit_test(shared_time_counts_once_however_long),
        cmocka_unit_test(a_session_does_not_hide_the_changes_of_others),
        cmocka_unit_test(a_throttled_cluster_charges_a_lone_writer_and_smaller_commands),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
