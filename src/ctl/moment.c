/* SPDX-License-Identifier: MIT */
#include "ctl/moment.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"

enum { TEXT_BYTES = 128, DAY_S = 24 * 3600 };

static const uint64_t second_ns = 1000000000;

static const char invalid[] = "give an index from raftfsctl log, a duration such as 10m, or a time "
                              "such as '2026-03-14 09:30'";

static bool is_digits(const char *text)
{
    return text[0] && !text[strspn(text, "0123456789")];
}

/* In lower case, and without the blanks around it. False: too long. */
static bool normalize(const char *given, char text[TEXT_BYTES])
{
    given += strspn(given, " \t");
    size_t bytes = strlen(given);
    while (bytes > 0 && isspace((unsigned char)given[bytes - 1]))
        bytes--;
    if (bytes >= TEXT_BYTES)
        return false;
    for (size_t i = 0; i < bytes; i++)
        text[i] = (char)tolower((unsigned char)given[i]);
    text[bytes] = '\0';
    return true;
}

/* A time that is copied from the log includes that line's change, though its digits are cut off. */
static const char *take_fraction(const char *at, uint64_t *ns)
{
    uint64_t unit = second_ns;
    *ns = 0;
    if (*at == '.' || *at == ',')
        for (at++; isdigit((unsigned char)*at); at++) {
            *ns += unit > 1 ? (uint64_t)(*at - '0') * (unit / 10) : 0;
            unit = unit > 1 ? unit / 10 : 1;
        }
    *ns += unit - 1;
    return at;
}

static const char *take_clock(const char *at, struct tm *tm, uint64_t *ns)
{
    at = strptime(at, "%H:%M", tm);
    if (!at || *at != ':')
        return at;
    at = strptime(at, ":%S", tm);
    return at ? take_fraction(at, ns) : NULL;
}

/* -1: it is no zone, or there is no such day. */
static time_t to_seconds(struct tm tm, const char *zone)
{
    struct tm offset = {0},
              day = {.tm_year = tm.tm_year, .tm_mon = tm.tm_mon, .tm_mday = tm.tm_mday};
    if (timegm(&day) < 0 || day.tm_mday != tm.tm_mday)
        return -1;
    zone += strspn(zone, " ");
    tm.tm_isdst = -1;
    if (!*zone)
        return mktime(&tm);
    if (strcmp(zone, "z") == 0 || strcmp(zone, "utc") == 0 || strcmp(zone, "gmt") == 0)
        return timegm(&tm);
    const char *end = strptime(zone, "%z", &offset);
    return end && !*end ? timegm(&tm) - offset.tm_gmtoff : -1;
}

static bool parse_time(const char *text, uint64_t now_ns, uint64_t *time_ns)
{
    struct tm tm = {0};
    time_t now = (time_t)(now_ns / second_ns);
    uint64_t ns = 0;
    const char *at = strptime(text, "%Y-%m-%d", &tm);
    bool has_date = at;
    if (!has_date) {
        localtime_r(&now, &tm);
        tm.tm_sec = 0;
        at = take_clock(text, &tm, &ns);
    } else if (*at == 't' || (*at == ' ' && isdigit((unsigned char)at[strspn(at, " ")]))) {
        at = take_clock(at + 1, &tm, &ns);
    }
    time_t seconds = at ? to_seconds(tm, at) : -1;
    if (!has_date && seconds > now) {
        now -= DAY_S;
        struct tm yesterday;
        localtime_r(&now, &yesterday);
        tm.tm_year = yesterday.tm_year;
        tm.tm_mon = yesterday.tm_mon;
        tm.tm_mday = yesterday.tm_mday;
        seconds = to_seconds(tm, at);
    }
    *time_ns =
        seconds < INT64_MAX / (int64_t)second_ns ? (uint64_t)seconds * second_ns + ns : INT64_MAX;
    return seconds >= 0;
}

static bool parse_epoch(const char *text, uint64_t *time_ns)
{
    char *end;
    uint64_t ns, seconds = strtoull(text, &end, 10);
    bool valid = isdigit((unsigned char)*text) && !*take_fraction(end, &ns);
    *time_ns = valid && seconds < INT64_MAX / second_ns ? seconds * second_ns + ns : INT64_MAX;
    return valid;
}

static bool parse_ago(const char *text, uint64_t now_ns, uint64_t *time_ns)
{
    uint64_t ms;
    text += *text == '-';
    size_t bytes = strlen(text);
    if (bytes > 3 && strcmp(text + bytes - 3, "ago") == 0)
        bytes -= 3;
    if (strcspn(text, "smhdw") >= bytes || !duration_parse(text, bytes, &ms))
        return false;
    *time_ns = ms < now_ns / 1000000 ? now_ns - ms * 1000000 : 0;
    return true;
}

const char *moment_parse(const char *given, uint64_t now_ns, struct moment *moment)
{
    char text[TEXT_BYTES];
    if (!normalize(given, text))
        return invalid;
    *moment = (struct moment){.is_index = is_digits(text)};
    if (moment->is_index) {
        errno = 0;
        moment->number = strtoull(text, NULL, 10);
        return errno || moment->number > INT64_MAX ? "there is no such index" : NULL;
    }
    bool valid = text[0] == '@' ? parse_epoch(text + 1, &moment->number)
                                : parse_ago(text, now_ns, &moment->number) ||
                                      parse_time(text, now_ns, &moment->number);
    if (!valid)
        return invalid;
    return moment->number > now_ns + 60 * second_ns ? "that time is in the future" : NULL;
}
