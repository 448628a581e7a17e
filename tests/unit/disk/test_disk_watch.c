/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/stretch.h"
#include "disk/disk_watch.h"

static const uint64_t SECOND_US = 1000000;

static const char *described_at(uint64_t now_us)
{
    static char line[256];
    struct text t = {.out = line, .bytes = sizeof(line)};
    return disk_watch_describe(&t, now_us) ? line : "";
}

static void fail_at(uint64_t second, int status)
{
    struct disk_call call;
    disk_call_begin(&call, "store.db");
    assert_int_equal(disk_call_end_at(&call, status, second * SECOND_US), status);
}

static void a_stalled_call_is_named_while_others_complete(void **state)
{
    (void)state;
    struct disk_call stalled, other;
    disk_call_begin(&stalled, "history.db");
    disk_call_begin(&other, "store.db");
    disk_call_end(&other, 0);
    uint64_t due_us = stalled.began_us + DISK_STALL_S * SECOND_US;
    assert_string_equal(described_at(due_us - 1), "");
    assert_string_equal(
        described_at(due_us),
        "disk stalled: a call on history.db has not completed for over 10 s; check the disk");
    disk_call_end(&stalled, 0);
    assert_string_equal(described_at(due_us), "");
}

static void only_lasting_failures_are_reported(void **state)
{
    (void)state;
    fail_at(100, -EIO);
    assert_string_equal(described_at((100 + DISK_FAILING_S) * SECOND_US), "");
    fail_at(200, -EIO);
    assert_string_equal(described_at(200 * SECOND_US), "");
    fail_at(200 + DISK_FAILING_S, -EIO);
    uint64_t end_us = (200 + DISK_FAILING_S + DISK_RECOVERY_S) * SECOND_US;
    assert_string_equal(described_at(end_us - 1),
                        "disk failing: store.db: Input/output error, repeatedly; check its disk");
    assert_string_equal(described_at(end_us), "");
}

static void lack_of_space_is_no_failure(void **state)
{
    (void)state;
    for (uint64_t second = 300; second < 320; second++) {
        fail_at(second, second % 2 ? -ENOSPC : -EDQUOT);
        assert_string_equal(described_at(second * SECOND_US), "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stalled_call_is_named_while_others_complete),
        cmocka_unit_test(only_lasting_failures_are_reported),
        cmocka_unit_test(lack_of_space_is_no_failure),
    };
    stretch_set(1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
