/* SPDX-License-Identifier: MIT */
/*
 * Timers that expire only after the queued requests were read; the test stands in for the channel.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "fuse/request/timer.h"

static uv_loop_t loop;
static struct timers timers;
static bool reads_all; /* in the call that asks for it */
static unsigned asked;
static unsigned expired;
static struct timer *last_expired;

static void read_requests(void *ctx)
{
    assert_ptr_equal(ctx, &loop);
    asked++;
    if (reads_all)
        timers_all_read(&timers);
}

static void on_expired(struct timer *timer)
{
    assert_false(timer_runs(timer));
    last_expired = timer;
    expired++;
}

static int open_timers(void **state)
{
    (void)state;
    asked = expired = 0;
    reads_all = false;
    uv_loop_init(&loop);
    timers_init(&timers, &loop, read_requests, &loop);
    return 0;
}

static int close_timers(void **state)
{
    (void)state;
    timers_close(&timers);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop);
}

static void turn_until(const unsigned *count, unsigned want)
{
    while (*count < want)
        uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(*count, want);
}

static void sleep_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

static void they_expire_in_the_order_of_their_deadlines(void **state)
{
    (void)state;
    struct timer second = {.expired = on_expired}, first = second, stopped = second;
    do { /* again if this process was held up in between */
        timer_start(&timers, &second, TIMER_20_MS);
        timer_start(&timers, &first, TIMER_10_MS);
    } while (first.due_us >= second.due_us);
    timer_start(&timers, &stopped, TIMER_NOW);
    timer_stop(&stopped);
    timer_stop(&stopped);
    turn_until(&expired, 2); /* a late loop finds both due */
    assert_ptr_equal(last_expired, &second);
    assert_int_equal(asked, 0);
}

static void a_timer_expires_after_pending_requests_are_read(void **state)
{
    (void)state;
    struct timer behind = {.expired = on_expired, .behind_requests = true};
    struct timer plain = {.expired = on_expired};
    timer_start(&timers, &behind, TIMER_NOW);
    turn_until(&asked, 1);
    timer_start(&timers, &plain, TIMER_10_MS);
    while (timer_runs(&plain)) /* the others do not wait for it */
        uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(expired, 1);
    assert_true(timer_runs(&behind));
    assert_true(timers_are_overdue(&timers));
    timers_all_read(&timers);
    assert_int_equal(expired, 2);
    assert_false(timers_are_overdue(&timers));
}

static void a_timer_expires_at_once_if_no_request_is_left(void **state)
{
    (void)state;
    struct timer timer = {.expired = on_expired, .behind_requests = true};
    reads_all = true;
    timer_start(&timers, &timer, TIMER_NOW);
    turn_until(&expired, 1);
    assert_int_equal(asked, 1);
}

static void a_request_that_came_in_time_stops_it(void **state)
{
    (void)state;
    struct timer timer = {.expired = on_expired, .behind_requests = true};
    timer_start(&timers, &timer, TIMER_NOW);
    turn_until(&asked, 1);
    timer_stop(&timer);
    timers_all_read(&timers);
    assert_int_equal(expired, 0);
}

static void a_timer_restarts_once_if_the_loop_is_late(void **state)
{
    (void)state;
    struct timer timer = {.expired = on_expired, .behind_requests = true};
    reads_all = true;
    timer_start(&timers, &timer, TIMER_10_MS);
    uint64_t due_us = timer.due_us;
    sleep_ms(30);
    while (!timer.started_over)
        uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(expired, 0);
    assert_true(timer.due_us >= due_us + 30 * 1000);
    sleep_ms(30);
    turn_until(&expired, 1);
}

static void start_again(struct timer *timer)
{
    expired++;
    timer_start(&timers, timer, TIMER_NOW);
}

/* Others have their turn in between. */
static void a_rearmed_timer_expires_once_per_iteration(void **state)
{
    (void)state;
    struct timer timer = {.expired = start_again};
    timer_start(&timers, &timer, TIMER_NOW);
    for (unsigned turns = 1; expired < 3; turns++) {
        uv_run(&loop, UV_RUN_NOWAIT);
        assert_true(expired <= turns);
    }
}

static void no_timer_expires_after_close(void **state)
{
    (void)state;
    struct timer early = {.expired = on_expired}, late = early;
    timer_start(&timers, &early, TIMER_NOW);
    timers_close(&timers);
    timer_start(&timers, &late, TIMER_NOW);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(expired, 0);
    timers_init(&timers, &loop, read_requests, &loop);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, open_timers, close_timers)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(they_expire_in_the_order_of_their_deadlines),
        TEST(a_timer_expires_after_pending_requests_are_read),
        TEST(a_timer_expires_at_once_if_no_request_is_left),
        TEST(a_request_that_came_in_time_stops_it),
        TEST(a_timer_restarts_once_if_the_loop_is_late),
        TEST(a_rearmed_timer_expires_once_per_iteration),
        TEST(no_timer_expires_after_close),
    };
    return cmocka_run_group_tests_name("timer", tests, NULL, NULL);
}
