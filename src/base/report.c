/* SPDX-License-Identifier: MIT */
#include "base/report.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <syslog.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report_sink.h"

enum { LINE_BYTES = REPORT_TEXT_BYTES / 4, REPORT_EVERY_US = 60 * 1000 * 1000 };

static atomic_bool debugging;
static atomic_uint_fast64_t warnings;
static atomic_uint_fast64_t errors;

/* Paths and peers' texts must not forge a line or drive a terminal. `out` is 4 times as large. */
static void escape_controls(const char *text, char *out)
{
    for (const unsigned char *at = (const unsigned char *)text; *at; at++) {
        if (*at < ' ' || *at == 0x7f)
            out += sprintf(out, "\\%03o", *at);
        else
            *out++ = (char)*at;
    }
    *out = '\0';
}

__attribute__((format(printf, 2, 0))) static void say(int priority, const char *format,
                                                      va_list args)
{
    char raw[LINE_BYTES], text[REPORT_TEXT_BYTES];
    vsnprintf(raw, sizeof(raw), format, args);
    escape_controls(raw, text);
    report_sink_put(priority, text);
}

void report_set_debug(bool on)
{
    debugging = on;
}

bool report_debugging(void)
{
    return debugging;
}

void report_debug(const char *format, ...)
{
    if (!debugging)
        return;
    va_list args;
    va_start(args, format);
    say(LOG_DEBUG, format, args);
    va_end(args);
}

void report_info(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(LOG_INFO, format, args);
    va_end(args);
}

void report_warn(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(LOG_WARNING, format, args);
    va_end(args);
    warnings++;
}

void report_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(LOG_ERR, format, args);
    va_end(args);
    errors++;
}

bool report_is_due(uint64_t *reported_us)
{
    uint64_t now_us = clock_mono_us();
    if (*reported_us && now_us < *reported_us + REPORT_EVERY_US)
        return false;
    *reported_us = now_us;
    return true;
}

struct report_counts report_counts(void)
{
    return (struct report_counts){.warnings = warnings, .errors = errors};
}

void report_fatal(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(LOG_CRIT, format, args);
    va_end(args);
    report_flush();
    _exit(1);
}
