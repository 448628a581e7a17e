/* SPDX-License-Identifier: MIT */
/*
 * assertion.c - replaces the C library's handler of a failed assert(), in the daemons only.
 *
 * That one writes to standard error by itself. If the log is blocked, the thread would hang there
 * instead of aborting; and in the background the message would be lost.
 */
#undef NDEBUG /* for the declaration */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <syslog.h>

#include "base/report.h"
#include "base/report_sink.h"

/* NOLINTNEXTLINE(bugprone-reserved-identifier,readability-inconsistent-declaration-parameter-name)
 */
__attribute__((used)) void __assert_fail(const char *condition, const char *file, unsigned line,
                                         const char *function)
{
    char text[REPORT_TEXT_BYTES];
    snprintf(text, sizeof(text), "%s:%u: %s: Assertion `%s' failed; please report this bug", file,
             line, function, condition);
    report_sink_put(LOG_CRIT, text);
    report_flush();
    abort();
}
