/* SPDX-License-Identifier: MIT */
/* watchdog.c on a real mount, asked about a time in the future: no test waits for a deadline. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "solo.h"

enum { HOUR_S = 3600 };

static uint64_t ahead_s;
static struct mount_stuck found;

static void ask(struct solo *s)
{
    found = mount_stuck(s->fs, clock_mono_us() + ahead_s * 1000 * 1000);
}

static struct mount_stuck stuck_in(struct solo *s, uint64_t seconds)
{
    ahead_s = seconds;
    solo_on_loop(s, ask);
    return found;
}

static void the_oldest_unanswered_request_is_reported(void **state)
{
    NEEDS_MOUNT(s);
    assert_int_equal(solo_bash(s, "mkdir a b"), 0);
    solo_hold(s, true);
    struct solo_child *first = solo_start(s, "bash", "mkdir a/d");
    solo_await_waiting(s, 1);
    assert_int_equal(stuck_in(s, 0).requests, 0);
    struct solo_child *second = solo_start(s, "bash", "ln -s x b/l");
    solo_await_waiting(s, 2);
    struct mount_stuck stuck = stuck_in(s, HOUR_S);
    solo_hold(s, false);
    assert_int_equal(solo_wait(first), 0);
    assert_int_equal(solo_wait(second), 0);
    assert_int_equal(stuck.requests, 2);
    assert_string_equal(stuck.operation, "mkdir");
    assert_true(stuck.request_ms >= HOUR_S * 1000ull);
    assert_int_equal(stuck_in(s, HOUR_S).requests, 0);
}

/* Invalidating a name takes the lock of its directory, which a running mkdir holds. */
static void a_blocked_invalidation_is_reported(void **state)
{
    NEEDS_MOUNT(s);
    solo_unmount(s);
    s->cache_names = true;
    solo_mount(s, "");
    solo_create_elsewhere(s, "f", "value");
    assert_int_equal(solo_bash(s, "cat f"), 0);
    solo_hold(s, true);
    struct solo_child *child = solo_start(s, "bash", "mkdir d");
    solo_await_waiting(s, 1);
    solo_unlink_elsewhere(s, "f");
    while (stuck_in(s, HOUR_S).notifier_ms == 0)
        usleep(1000);
    solo_hold(s, false);
    assert_int_equal(solo_wait(child), 0);
    while (stuck_in(s, HOUR_S).notifier_ms > 0)
        usleep(1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(the_oldest_unanswered_request_is_reported),
        ON_A_MOUNT(a_blocked_invalidation_is_reported),
    };
    return cmocka_run_group_tests_name("watchdog", tests, NULL, NULL);
}
