/* SPDX-License-Identifier: MIT */
#include "options/kinds.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/size.h"
#include "base/text.h"
#include "options/message.h"

/* The field is a bool, an enum or an unsigned integer. */
static void store(struct options *o, struct option_field field, uint64_t number)
{
    void *at = (char *)o + field.offset;
    switch (field.bytes) {
    case sizeof(uint8_t):
        *(uint8_t *)at = (uint8_t)number;
        break;
    case sizeof(uint16_t):
        *(uint16_t *)at = (uint16_t)number;
        break;
    case sizeof(uint32_t):
        *(uint32_t *)at = (uint32_t)number;
        break;
    default:
        assert(field.bytes == sizeof(uint64_t));
        *(uint64_t *)at = number;
    }
}

void options_set_defaults(struct options *o)
{
    for (const struct option_row *row = option_rows; row->name; row++)
        if (row->initial)
            store(o, row->field, row->initial);
}

static bool parse_choice(const struct option_row *row, const char *value, uint64_t *index)
{
    for (*index = 0; *index < OPTION_WORDS; ++*index)
        if (row->words[*index] && strcmp(value, row->words[*index]) == 0)
            return true;
    return false;
}

/* Without a blank or a sign, and without a leading zero unless it may be 0. */
static bool parse_number(const struct option_row *row, const char *value, uint64_t *number)
{
    char *end;
    errno = 0;
    *number = strtoull(value, &end, 10);
    return *value >= (row->least ? '1' : '0') && *value <= '9' && !*end && !errno &&
           *number >= row->least && *number <= row->most;
}

static bool parse_size(const struct option_row *row, const char *value, uint64_t *bytes)
{
    *bytes = size_parse(value, row->most); /* 0 if it is none */
    return (*bytes > 0 && *bytes >= row->least) ||
           (row->off != OFF_NEVER && strcasecmp(value, "off") == 0) ||
           (row->off == OFF_BY_WORD_OR_ZERO && strcmp(value, "0") == 0);
}

static bool parse_duration(const struct option_row *row, const char *value, uint64_t *units)
{
    const double per_second = row->kind == KIND_DURATION_MS ? 1000 : 1;
    double seconds;
    *units = 0;
    if (!duration_parse_option(value, &seconds))
        return row->off != OFF_NEVER && strcmp(value, "off") == 0;
    if (!(seconds >= (double)row->least / per_second && seconds <= (double)row->most / per_second))
        return row->off == OFF_BY_WORD_OR_ZERO && seconds == 0;
    *units = (uint64_t)(seconds * per_second);
    return true;
}

/* As in "a, b or c". */
static void list_words(struct text *out, const struct option_row *row)
{
    for (size_t i = 0; i < OPTION_WORDS; i++) {
        const bool is_last = i + 1 == OPTION_WORDS || !row->words[i + 1];
        if (row->words[i])
            text_add(out, "%s%s", out->used == 0 ? "" : is_last ? " or " : ", ", row->words[i]);
    }
}

static int refuse(const struct option_row *row, const char *value)
{
    char words[OPTIONS_FORM_BYTES] = "";
    list_words(&(struct text){.out = words, .bytes = sizeof(words)}, row);
    return options_fail(OPTIONS_USAGE,
                        row->form == FORM_O ? "-o %s=%s: give %s" : "-%s %s: give %s", row->name,
                        value, row->kind == KIND_CHOICE ? words : row->advice);
}

int options_set(struct options *o, const struct option_row *row, const char *value)
{
    uint64_t number = true;
    bool is_valid = true;
    if (row->given.bytes)
        store(o, row->given, true);
    switch (row->kind) {
    case KIND_CUSTOM:
        return row->set(o, value);
    case KIND_TEXT:
        *(const char **)(void *)((char *)o + row->field.offset) = value;
        return OPTIONS_RUN;
    case KIND_FLAG:
        break;
    case KIND_CHOICE:
        is_valid = parse_choice(row, value, &number);
        break;
    case KIND_NUMBER:
        is_valid = parse_number(row, value, &number);
        break;
    case KIND_SIZE:
        is_valid = parse_size(row, value, &number);
        break;
    case KIND_DURATION_MS:
    case KIND_DURATION_S:
        is_valid = parse_duration(row, value, &number);
        break;
    }
    if (!is_valid)
        return refuse(row, value);
    store(o, row->field, number);
    return OPTIONS_RUN;
}
