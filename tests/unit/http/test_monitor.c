/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "access/facts.h"
#include "http/monitor.h"
#include "http/mount.h"

/* ---- A mount whose node leads in term 2 ---- */

struct reply mount_call(enum mount_lane, mount_fn *run, void *argument, size_t)
{
    return run(-1, argument);
}

int mount_read_facts(int, struct facts *facts)
{
    *facts =
        (struct facts){.count = 3, .all = {{"term", "2"}, {"leader", "a"}, {"quorum", "yes 1/1"}}};
    return 0;
}

int mount_read_metrics(int, struct array *)
{
    return -ENOENT;
}

struct reply mount_failure(const char *name, int)
{
    return reply_line(503, "%s", name);
}

void mount_set_leaderless(bool)
{
}

/* ---- Tests ---- */

static _Atomic uint64_t longest_ms; /* since an outage, whenever facts were reported */
static _Atomic unsigned reports;

static void note_outage(void)
{
    fail();
}

static void note_facts(const struct facts *)
{
    uint64_t since_ms = monitor_since_outage_ms(1);
    if (since_ms > longest_ms)
        longest_ms = since_ms;
    reports++;
}

/* The first facts start a sweep, which must not end a session of an earlier term. */
static void an_outage_is_assumed_during_the_first_sample(void **)
{
    monitor_start(note_outage, note_facts);
    assert_true(reports > 0);
    assert_true(longest_ms < UINT64_MAX);
    assert_true(monitor_since_outage_ms(2) == UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_outage_is_assumed_during_the_first_sample),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
