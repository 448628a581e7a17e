/* SPDX-License-Identifier: MIT */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "http/rates.h"

/* `fast` changes took up to 1 ms, `slow` ones up to 8 ms, and `stuck` ones longer. */
static struct counters reading(double uptime_s, int index, int fast, int slow, int stuck,
                               double sum_s)
{
    char text[1024];
    struct counters counters;
    int all = fast + slow + stuck;
    snprintf(text, sizeof(text),
             "# HELP raftfs_commit_index Index 5\n"
             "raftfs_uptime_seconds{node=\"a\"} %f\n"
             "raftfs_commit_index{node=\"a\"} %d\n"
             "raftfs_commit_index_other{node=\"a\"} 99999\n"
             "raftfs_change_duration_seconds_bucket{node=\"a\",le=\"1e-03\"} %d\n"
             "raftfs_change_duration_seconds_bucket{node=\"a\",le=\"0.008\"} %d\n"
             "raftfs_change_duration_seconds_bucket{node=\"a\",le=\"+Inf\"} %d\n"
             "raftfs_change_duration_seconds_sum{node=\"a\"} %f\n"
             "raftfs_change_duration_seconds_count{node=\"a\"} %d\n",
             uptime_s, index, fast, fast + slow, all, sum_s, all);
    assert_true(rates_parse(text, &counters));
    return counters;
}

static void rates_are_those_of_the_interval(void **state)
{
    (void)state;
    struct counters before = reading(10, 1000, 0, 500, 500, 900);
    struct counters after = reading(12, 1300, 99, 501, 500, 900.5);
    struct rates rates;
    assert_true(rates_between(&before, &after, &rates));
    assert_true(rates.entries_per_s == 150 && rates.changes_per_s == 50);
    assert_true(rates.mean_s == 0.005 && rates.p99_s == 0.001);
    after = reading(12, 1300, 98, 502, 500, 900.5);
    assert_true(rates_between(&before, &after, &rates) && rates.p99_s == 0.008);
    after = reading(12, 1300, 98, 500, 502, 900.5);
    assert_true(rates_between(&before, &after, &rates) && isnan(rates.p99_s));
}

static void unknown_rates_are_nan(void **state)
{
    (void)state;
    struct counters before = reading(10, 1000, 5, 0, 0, 1), after = reading(11, 1000, 5, 0, 0, 1);
    struct rates rates;
    assert_true(rates_between(&before, &after, &rates));
    assert_true(rates.changes_per_s == 0 && isnan(rates.mean_s) && isnan(rates.p99_s));
    after = reading(1, 1001, 6, 0, 0, 1); /* restarted */
    assert_false(rates_between(&before, &after, &rates));
    after = reading(11, 5, 6, 0, 0, 1); /* another cluster */
    assert_false(rates_between(&before, &after, &rates));
    char incomplete[] = "raftfs_uptime_seconds 1\nraftfs_commit_index 2\n";
    assert_false(rates_parse(incomplete, &after));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rates_are_those_of_the_interval),
        cmocka_unit_test(unknown_rates_are_nan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
