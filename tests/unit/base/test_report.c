/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/histogram.h"
#include "base/report.h"

/* What is reported while standard error is a file, which is the journal, or another one is. */
static void reported(bool journal, char out[256])
{
    FILE *file = tmpfile();
    int kept = dup(STDERR_FILENO);
    struct stat stat;
    char stream[64];
    assert_non_null(file);
    fstat(fileno(file), &stat);
    snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)stat.st_dev,
             (uintmax_t)stat.st_ino + !journal);
    setenv("JOURNAL_STREAM", stream, 1);
    dup2(fileno(file), STDERR_FILENO);
    report_debug("connected");
    report_info("serves");
    report_warn("a disk is %s", "full");
    report_error("a disk is broken");
    dup2(kept, STDERR_FILENO);
    close(kept);
    unsetenv("JOURNAL_STREAM");
    rewind(file);
    out[fread(out, 1, 255, file)] = '\0';
    fclose(file);
}

static void the_journal_is_told_priorities(void **state)
{
    (void)state;
    char text[256];
    struct report_counts before = report_counts();
    reported(true, text);
    assert_string_equal(text, "<6>raftfs: serves\n"
                              "<4>raftfs: warning: a disk is full\n"
                              "<3>raftfs: a disk is broken\n");
    reported(false, text);
    for (char *at = text; *at; at++)
        if (*at >= '0' && *at <= '9')
            *at = '0';
    assert_string_equal(text, "0000-00-00T00:00:00.000Z raftfs: info: serves\n"
                              "0000-00-00T00:00:00.000Z raftfs: warning: a disk is full\n"
                              "0000-00-00T00:00:00.000Z raftfs: error: a disk is broken\n");
    assert_int_equal(report_counts().warnings, before.warnings + 2);
    assert_int_equal(report_counts().errors, before.errors + 2);
}

static void debug_lines_appear_only_when_enabled(void **state)
{
    (void)state;
    char text[256];
    report_set_debug(true);
    reported(true, text);
    assert_non_null(strstr(text, "<7>raftfs: connected\n"));
    reported(false, text);
    assert_non_null(strstr(text, "Z raftfs: debug: connected\n"));
    report_set_debug(false);
    reported(false, text);
    assert_null(strstr(text, "connected"));
}

static void a_fault_is_reported_once_a_minute(void **state)
{
    (void)state;
    uint64_t reported_us = 0;
    assert_true(report_is_due(&reported_us));
    assert_false(report_is_due(&reported_us));
    reported_us = clock_mono_us() - 59 * 1000000;
    assert_false(report_is_due(&reported_us));
    reported_us = clock_mono_us() - 61 * 1000000;
    assert_true(report_is_due(&reported_us));
    assert_false(report_is_due(&reported_us));
}

static void a_bucket_counts_up_to_its_limit(void **state)
{
    (void)state;
    struct histogram h = {0};
    histogram_add(&h, 0);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        histogram_add(&h, histogram_limit_us(i));
        histogram_add(&h, histogram_limit_us(i) + 1);
    }
    histogram_add(&h, UINT32_MAX);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        assert_int_equal(h.counts[i], 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_journal_is_told_priorities),
        cmocka_unit_test(debug_lines_appear_only_when_enabled),
        cmocka_unit_test(a_fault_is_reported_once_a_minute),
        cmocka_unit_test(a_bucket_counts_up_to_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
