/* SPDX-License-Identifier: MIT */
#include "base/duration.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR, WEEK = 7 * DAY };
enum { MAX_SCALE = 1000 * 1000 * 1000 }; /* nine decimals */

static const uint64_t max_ms = UINT64_C(1000) * 366 * DAY;

static const struct {
    const char *name;
    uint64_t ms;
} units[] = {
    {"ms", 1},          {"msec", 1},         {"s", SECOND},   {"sec", SECOND}, {"secs", SECOND},
    {"second", SECOND}, {"seconds", SECOND}, {"m", MINUTE},   {"min", MINUTE}, {"mins", MINUTE},
    {"minute", MINUTE}, {"minutes", MINUTE}, {"h", HOUR},     {"hr", HOUR},    {"hrs", HOUR},
    {"hour", HOUR},     {"hours", HOUR},     {"d", DAY},      {"day", DAY},    {"days", DAY},
    {"w", WEEK},        {"week", WEEK},      {"weeks", WEEK},
};

struct cursor {
    const char *at, *end;
};

/* whole + fraction / scale */
struct number {
    uint64_t whole, fraction, scale;
};

/* Some programs send a string with its NUL. */
static void skip_blanks(struct cursor *c)
{
    while (c->at < c->end && (*c->at == '\0' || isspace((unsigned char)*c->at)))
        c->at++;
}

static bool at_digit(const struct cursor *c)
{
    return c->at < c->end && isdigit((unsigned char)*c->at);
}

static bool read_number(struct cursor *c, struct number *n)
{
    bool has_digits = at_digit(c);
    *n = (struct number){.scale = 1};
    while (at_digit(c) && n->whole <= max_ms)
        n->whole = 10 * n->whole + (uint64_t)(*c->at++ - '0');
    if (c->at < c->end && *c->at == '.') {
        c->at++;
        for (; at_digit(c) && n->scale < MAX_SCALE; n->scale *= 10)
            n->fraction = 10 * n->fraction + (uint64_t)(*c->at++ - '0');
    }
    return (has_digits || n->scale > 1) && !at_digit(c);
}

/* In milliseconds; 0: there is no such unit. */
static uint64_t read_unit(struct cursor *c)
{
    const char *word = c->at;
    while (c->at < c->end && isalpha((unsigned char)*c->at))
        c->at++;
    size_t bytes = (size_t)(c->at - word);
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (strlen(units[i].name) == bytes && strncasecmp(word, units[i].name, bytes) == 0)
            return units[i].ms;
    return 0;
}

bool duration_parse(const char *text, size_t bytes, uint64_t *ms)
{
    struct cursor c = {text, text + bytes};
    struct number n;
    *ms = 0;
    skip_blanks(&c);
    for (bool first = true; first || c.at < c.end; first = false) {
        if (!read_number(&c, &n))
            return false;
        skip_blanks(&c);
        uint64_t unit = first && c.at == c.end ? SECOND : read_unit(&c); /* 1h30 is ambiguous */
        if (unit == 0 || n.whole > max_ms / unit)
            return false;
        *ms += n.whole * unit + (n.fraction * unit + n.scale - 1) / n.scale;
        if (*ms > max_ms)
            return false;
        skip_blanks(&c);
    }
    return true;
}

bool duration_parse_option(const char *text, double *seconds)
{
    char *end;
    uint64_t ms;
    errno = 0;
    *seconds = strtod(text, &end);
    if (end != text && *end == '\0')
        return errno == 0;
    bool valid = duration_parse(text, strlen(text), &ms);
    *seconds = (double)ms / SECOND;
    return valid;
}
