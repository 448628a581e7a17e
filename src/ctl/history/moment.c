/* SPDX-License-Identifier: MIT */
#include "ctl/history/moment.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/duration.h"

enum { TEXT_BYTES = 128, DAY_S = 24 * 3600, YEAR_DIGITS = 4 };

/* An omitted date or year defaults to the latest one that is not in the future. */
enum date_given { NO_DATE, NO_YEAR, WHOLE_DATE };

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

/* A time that is copied from the log includes that line's change, though its digits are truncated.
 */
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
    at = strptime(at, "%H", tm);
    bool has_minutes = at && *at == ':';
    if (has_minutes)
        at = strptime(at, ":%M", tm);
    if (at && *at == ':') {
        at = strptime(at, ":%S", tm);
        at = at ? take_fraction(at, ns) : NULL;
    }
    if (!at)
        return NULL;
    const char *half = at + strspn(at, " ");
    if (strncmp(half, "am", 2) != 0 && strncmp(half, "pm", 2) != 0)
        return has_minutes ? at : NULL;
    if (tm->tm_hour < 1 || tm->tm_hour > 12)
        return NULL;
    tm->tm_hour = tm->tm_hour % 12 + (*half == 'p' ? 12 : 0);
    return half + 2;
}

static void go_back_a_day(struct tm *tm)
{
    struct tm day = {.tm_year = tm->tm_year, .tm_mon = tm->tm_mon, .tm_mday = tm->tm_mday};
    time_t seconds = timegm(&day) - DAY_S;
    gmtime_r(&seconds, &day);
    tm->tm_year = day.tm_year;
    tm->tm_mon = day.tm_mon;
    tm->tm_mday = day.tm_mday;
}

/* `tm` is today at first. Dates such as 3/4/2026 are read differently by country, so are none. */
static enum date_given take_date(const char **at, struct tm *tm)
{
    static const char *const formats[] = {"%Y-%m-%d",  "%Y/%m/%d", "%d %b %Y", "%b %d %Y",
                                          "%b %d, %Y", "%d %b",    "%b %d",    "today",
                                          "yesterday", NULL};
    struct tm weekday = {0};
    const char *start = strptime(*at, "%a", &weekday);
    start = start ? start + strspn(start, ", ") : *at;
    for (const char *const *format = formats; *format; format++) {
        struct tm date = *tm;
        const char *end = strptime(start, *format, &date);
        if (!end || date.tm_year < 70)
            continue;
        if (strcmp(*format, "yesterday") == 0)
            go_back_a_day(&date);
        *tm = date;
        *at = end;
        return strstr(*format, "%b") && !strstr(*format, "%Y") ? NO_YEAR : WHOLE_DATE;
    }
    return NO_DATE;
}

/* date(1) prints the year after the zone, and git before it. It is removed from `rest`. */
static bool take_late_year(char *rest, struct tm *tm)
{
    for (char *at = rest; (at = strchr(at, ' ')); at++)
        if (strspn(at + 1, "0123456789") == YEAR_DIGITS) {
            const char *end = strptime(at, " %Y", tm);
            memmove(at, end, strlen(end) + 1);
            return true;
        }
    return false;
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
    for (tm.tm_isdst = 0; tm.tm_isdst < 2; tm.tm_isdst++)
        if (isalpha((unsigned char)*zone) && strcasecmp(zone, tzname[tm.tm_isdst]) == 0)
            return mktime(&tm);
    const char *end = strptime(zone, "%z", &offset);
    return end && !*end ? timegm(&tm) - offset.tm_gmtoff : -1;
}

static bool parse_time(const char *text, uint64_t now_ns, uint64_t *time_ns)
{
    struct tm tm;
    char zone[TEXT_BYTES];
    time_t now = (time_t)(now_ns / second_ns);
    uint64_t ns = 0;
    tzset();
    localtime_r(&now, &tm);
    tm.tm_hour = tm.tm_min = tm.tm_sec = 0;
    const char *at = text;
    enum date_given date = take_date(&at, &tm);
    if (date == NO_DATE)
        at = take_clock(at, &tm, &ns);
    else if (*at == 't' || (*at == ' ' && isdigit((unsigned char)at[strspn(at, " ")])))
        at = take_clock(at + 1, &tm, &ns);
    if (!at)
        return false;
    snprintf(zone, sizeof(zone), "%s", at);
    if (date == NO_YEAR && take_late_year(zone, &tm))
        date = WHOLE_DATE;
    time_t seconds = to_seconds(tm, zone);
    if (date != WHOLE_DATE && seconds > now) {
        if (date == NO_YEAR)
            tm.tm_year--;
        else
            go_back_a_day(&tm);
        seconds = to_seconds(tm, zone);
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
    if (strcmp(text, "yesterday") == 0)
        return "that is a whole day; give a time, as in 'yesterday 18:00', or 1d for 24 hours ago";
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

const char *moment_parse_start(const char *given, uint64_t now_ns, struct moment *moment)
{
    char text[TEXT_BYTES];
    uint64_t ago_ns;
    if (!normalize(given, text))
        return invalid;
    const char *wrong =
        moment_parse(strcmp(text, "yesterday") == 0 ? "yesterday 0:00" : text, now_ns, moment);
    if (wrong || moment->is_index || parse_ago(text, now_ns, &ago_ns))
        return wrong;
    /* Takes back what take_fraction() has added for the digits that were left out. */
    const char *seconds = text[0] == '@' ? text : strchr(text, ':');
    const char *fraction = seconds ? strpbrk(seconds, ".,") : NULL;
    uint64_t unit = second_ns;
    while (fraction && unit > 1 && isdigit((unsigned char)*++fraction))
        unit /= 10;
    moment->number -= moment->number % unit;
    return NULL;
}
