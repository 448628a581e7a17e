/* SPDX-License-Identifier: MIT */
/* reports.c - a daemon's log goes to the trace, and a line that reveals a bug fails the schedule.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "fuse/special/audit.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "oracle/buffered_changes.h"
#include "schedule/outcome.h"

enum { LINE_BYTES = 1024 };

__attribute__((format(printf, 2, 0))) static void note_line(bool is_fatal, const char *format,
                                                            va_list args)
{
    char line[LINE_BYTES];
    vsnprintf(line, sizeof(line), format, args);
    if (is_fatal || strstr(line, "assertion") || strstr(line, "predicted"))
        fail("a daemon reports: %s", line);
    trace(TRACE_CALLS, "n%d reports: %s", fiber_node() + 1, line);
    buffered_changes_note_report(line);
}

#define NOTE_LINE(is_fatal, format)        \
    do {                                   \
        va_list args;                      \
        va_start(args, format);            \
        note_line(is_fatal, format, args); \
        va_end(args);                      \
    } while (0)

#pragma GCC diagnostic ignored "-Wformat-nonliteral"

WRAP(void, report_info, const char *format, ...)
{
    NOTE_LINE(false, format);
}

WRAP(void, report_warn, const char *format, ...)
{
    NOTE_LINE(false, format);
}

WRAP(void, report_error, const char *format, ...)
{
    NOTE_LINE(false, format);
}

WRAP(void, report_fatal, const char *format, ...)
{
    NOTE_LINE(true, format);
}

WRAP(void, __assert_fail, const char *condition, const char *file, unsigned line, const char *in)
{
    const char *slash = strrchr(file, '/');
    fail("assertion in %s(), %s:%u: %s", in, slash ? slash + 1 : file, line, condition);
}
