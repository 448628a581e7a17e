/* SPDX-License-Identifier: MIT */
/* Which snapshots are retained, by the times at which they were taken. */
#include "harness.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/snapshot/retention.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

/* A Monday, at midnight. */
#define MONDAY_S ((int64_t)1765756800)

static struct snapshot all[SNAPSHOT_MOST_LISTED];
static char dir[] = "/tmp/raftfs-keeping-XXXXXX";

static int make_dir(void **state)
{
    (void)state;
    return mkdtemp(dir) ? 0 : -1;
}

static int remove_dir(void **state)
{
    (void)state;
    return rmdir(dir);
}

/* Takes them at these times, one after the other, and thins them out each time. */
static int take(const char *keep, const int64_t *times_s, int count)
{
    int left = 0;
    char path[128];
    struct retention retention;
    assert_true(retention_parse(&retention, keep));
    for (int i = 0; i < count; i++) {
        memmove(all + 1, all, (size_t)left * sizeof(*all));
        all[0] = (struct snapshot){.index = (uint64_t)i + 1, .made_ns = times_s[i] * 1000000000};
        snprintf(all[0].name, sizeof(all[0].name), "1-%d.db", i + 1);
        snprintf(path, sizeof(path), "%s/%s", dir, all[0].name);
        close(open(path, O_CREAT | O_WRONLY, 0600));
        left = retention_prune(&retention, dir, all, left + 1, false);
    }
    for (int i = 0; i < left; i++) {
        snprintf(path, sizeof(path), "%s/%s", dir, all[i].name);
        assert_int_equal(unlink(path), 0); /* what stays is there, and all else is not: rmdir(2) */
    }
    return left;
}

static int64_t hours_of(int i)
{
    return (all[i].made_ns / 1000000000 - MONDAY_S) / HOUR_S;
}

static void hours_days_and_weeks(void **state)
{
    (void)state;
    static int64_t times_s[60 * 48];
    for (int i = 0; i < 60 * 48; i++) /* two an hour, for 60 days */
        times_s[i] = MONDAY_S + (int64_t)i * HOUR_S / 2;
    int left = take("24h+7d+4w", times_s, 60 * 48), last = 60 * 24 - 1;
    for (int i = 1; i < 25; i++) /* the newest is the half hour */
        assert_int_equal(hours_of(i), last - i + 1);
    for (int i = 25; i < 31; i++)
        assert_int_equal(hours_of(i), (59 - (i - 24)) * 24);
    assert_int_equal(left, 34); /* the last midnight, and the last Monday's, are among others */
    for (int i = 31; i < 34; i++)
        assert_int_equal(hours_of(i), (56 - (i - 30) * 7) * 24);
}

static void a_clock_that_jumps_removes_nothing(void **state)
{
    (void)state;
    const int64_t year_s = 365 * DAY_S;
    const int64_t times_s[] = {MONDAY_S,
                               MONDAY_S + HOUR_S,
                               MONDAY_S + 2 * HOUR_S,
                               MONDAY_S + year_s, /* ahead, and back, again and again */
                               MONDAY_S + 2 * HOUR_S + 60,
                               MONDAY_S + year_s + 60,
                               MONDAY_S + 2 * HOUR_S + 120,
                               MONDAY_S + year_s + 120,
                               MONDAY_S + 3 * HOUR_S,
                               0,
                               MONDAY_S + 4 * HOUR_S};
    int left = take("8h", times_s, 11);
    const int64_t stay[] = {4, 0, 3, year_s / HOUR_S, 2, 1, 0};
    assert_int_equal(left, 7);
    for (int i = 0; i < left; i++)
        if (i != 1)
            assert_int_equal(hours_of(i), stay[i]);
    assert_int_equal(all[1].made_ns, 0);
}

static void invalid_policies_are_refused(void **state)
{
    (void)state;
    struct retention k;
    const char *const bad[] = {"",        "24",   "h",     "24h+",   "+24h",
                               "24h+7",   "24x",  "24h7d", "-1h",    "0h",
                               "1h+2h",   "24h ", " 24h",  "1.5h",   "201h",
                               "24H",     "yes",  "1h,",   "1h++1d", "99999999999999999999h",
                               "150h+60d"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (retention_parse(&k, bad[i]))
            fail_msg("'%s' is taken", bad[i]);
    assert_true(retention_parse(&k, "4w+24h"));
    assert_int_equal(k.periods[RETENTION_HOURS], 24);
    assert_int_equal(k.periods[RETENTION_DAYS], 0);
    assert_int_equal(k.periods[RETENTION_WEEKS], 4);
    assert_true(retention_parse(&k, "200d"));
}

static void the_shortest_period_counts(void **state)
{
    (void)state;
    struct retention k;
    const int64_t monday_ns = MONDAY_S * 1000000000;
    const char *const keep[] = {"1h+1w", "1d+1w", "1w"};
    const int64_t lengths_s[] = {HOUR_S, DAY_S, 7 * DAY_S};
    for (int i = 0; i < 3; i++) {
        assert_true(retention_parse(&k, keep[i]));
        int64_t period = retention_period(&k, monday_ns), end_ns = lengths_s[i] * 1000000000;
        assert_int_equal(retention_period(&k, monday_ns - 1), period - 1);
        assert_int_equal(retention_period(&k, monday_ns + end_ns - 1), period);
        assert_int_equal(retention_period(&k, monday_ns + end_ns), period + 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hours_days_and_weeks),
        cmocka_unit_test(a_clock_that_jumps_removes_nothing),
        cmocka_unit_test(invalid_policies_are_refused),
        cmocka_unit_test(the_shortest_period_counts),
    };
    return cmocka_run_group_tests(tests, make_dir, remove_dir);
}
