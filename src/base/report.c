/* SPDX-License-Identifier: MIT */
#include "base/report.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

enum { LINE_BYTES = 1024, REPORT_EVERY_US = 60 * 1000 * 1000 };

static char node_name[80];
static bool syslog_open;
static atomic_bool debugging;
static atomic_uint_fast64_t warnings;
static atomic_uint_fast64_t errors;

void report_set_node(const char *name)
{
    snprintf(node_name, sizeof(node_name), " %s", name);
}

void report_to_syslog(void)
{
    openlog("raftfs", LOG_PID, LOG_DAEMON);
    syslog_open = true;
}

/* systemd says which file its journal is; a child's standard error may be another one. */
static bool stderr_is_journal(void)
{
    const char *journal = getenv("JOURNAL_STREAM"); /* DEVICE:INODE */
    char own[64];
    struct stat stat;
    if (!journal || fstat(STDERR_FILENO, &stat) < 0)
        return false;
    snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)stat.st_dev, (uintmax_t)stat.st_ino);
    return strcmp(journal, own) == 0;
}

/* RFC 3339 in UTC, so that the logs of several nodes can be merged with sort(1). */
static void format_time(char *out, size_t out_bytes)
{
    struct timespec now;
    struct tm utc;
    clock_gettime(CLOCK_REALTIME, &now);
    size_t n = strftime(out, out_bytes, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &utc));
    snprintf(out + n, out_bytes - n, ".%03ldZ ", now.tv_nsec / 1000000);
}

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

/* One write(2) a line, so that lines of several threads and nodes never mix. */
__attribute__((format(printf, 2, 0))) static void say(int priority, const char *format,
                                                      va_list args)
{
    static const char *const levels[] = {[LOG_CRIT] = "fatal: ",
                                         [LOG_ERR] = "error: ",
                                         [LOG_WARNING] = "warning: ",
                                         [LOG_INFO] = "info: ",
                                         [LOG_DEBUG] = "debug: "};
    char raw[LINE_BYTES], text[4 * LINE_BYTES], line[sizeof(text) + 160], mark[40];
    vsnprintf(raw, sizeof(raw), format, args);
    escape_controls(raw, text);
    bool journal = stderr_is_journal();
    if (journal)
        snprintf(mark, sizeof(mark), "<%d>", priority);
    else
        format_time(mark, sizeof(mark));
    const char *level = journal && priority != LOG_WARNING ? "" : levels[priority];
    int n = snprintf(line, sizeof(line), "%sraftfs%s: %s%s\n", mark, node_name, level, text);
    if (write(STDERR_FILENO, line, (size_t)n) < 0)
        return; /* standard error is gone, too */
    if (syslog_open)
        syslog(priority, "%s: %s%s", node_name, levels[priority], text);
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
    _exit(1);
}
