/* SPDX-License-Identifier: MIT */
/* words.c - splits a line, and parses numbers, durations and constants. */
#include "schedule/words.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/xattr.h>

#include "base/escape.h"
#include "base/text.h"

#define BLANKS " \t"

enum { QUOTED_BYTES = 200 };

/* clang-format off */
#define CONSTANT(name) {#name, name}
static const struct constant {
    const char *name;
    int value;
} constants[] = {
    CONSTANT(O_RDONLY), CONSTANT(O_WRONLY), CONSTANT(O_RDWR), CONSTANT(O_CREAT), CONSTANT(O_EXCL),
    CONSTANT(O_TRUNC), CONSTANT(O_APPEND), CONSTANT(O_NONBLOCK), CONSTANT(O_SYNC),
    CONSTANT(O_DSYNC), CONSTANT(O_CLOEXEC), CONSTANT(O_DIRECTORY), CONSTANT(O_NOFOLLOW),
    CONSTANT(SEEK_SET), CONSTANT(SEEK_CUR), CONSTANT(SEEK_END),
    CONSTANT(RENAME_NOREPLACE), CONSTANT(RENAME_EXCHANGE),
    CONSTANT(XATTR_CREATE), CONSTANT(XATTR_REPLACE),
    CONSTANT(LOCK_SH), CONSTANT(LOCK_EX), CONSTANT(LOCK_UN), CONSTANT(LOCK_NB),
    CONSTANT(F_GETLK), CONSTANT(F_SETLK), CONSTANT(F_SETLKW),
    CONSTANT(F_OFD_GETLK), CONSTANT(F_OFD_SETLK), CONSTANT(F_OFD_SETLKW),
    CONSTANT(F_RDLCK), CONSTANT(F_WRLCK), CONSTANT(F_UNLCK),
    {NULL, 0},
};
/* clang-format on */

bool words_refuse(struct words *line, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line->error, sizeof(line->error), format, arguments);
    va_end(arguments);
    return false;
}

bool words_are_left(struct words *line)
{
    line->rest += strspn(line->rest, BLANKS);
    return *line->rest != '\0';
}

bool words_begin_with(struct words *line, const char *word)
{
    return words_are_left(line) && strcspn(line->rest, BLANKS) == strlen(word) &&
           strncmp(line->rest, word, strlen(word)) == 0;
}

bool words_skip(struct words *line, const char *word)
{
    if (!words_begin_with(line, word))
        return false;
    line->rest += strlen(word);
    return true;
}

static bool take_quoted(struct words *line, struct word *out)
{
    char *const text = line->rest + 1, *const end = strchr(text, '"');
    if (!end)
        return words_refuse(line, "a quote is not closed");
    char *to = text;
    for (const char *from = text; from < end; from++) {
        const bool is_newline = from[0] == '\\' && from[1] == 'n';
        *to++ = (char)(is_newline ? '\n' : *from);
        from += is_newline;
    }
    *out = (struct word){text, (size_t)(to - text), true};
    if (!escape_decode(text, &out->bytes))
        return words_refuse(line, "a backslash must be followed by n or three octal digits");
    text[out->bytes] = '\0';
    line->rest = end + 1;
    return true;
}

bool words_take(struct words *line, const char *what, struct word *out)
{
    *out = (struct word){"", 0, false};
    if (!words_are_left(line) || words_begin_with(line, "="))
        return words_refuse(line, "%s is missing", what);
    if (*line->rest == '"')
        return take_quoted(line, out);
    *out = (struct word){line->rest, strcspn(line->rest, BLANKS), false};
    line->rest += out->bytes;
    if (*line->rest)
        *line->rest++ = '\0';
    return true;
}

bool words_take_number(struct words *line, const char *what, int64_t *out)
{
    struct word word;
    char *end;
    if (!words_take(line, what, &word))
        return false;
    errno = 0;
    *out = strtoll(word.text, &end, 0);
    if (errno || end == word.text || *end)
        return words_refuse(line, "%s must be a number, not '%s'", what, word.text);
    return true;
}

bool words_take_duration(struct words *line, int64_t *us)
{
    struct word word;
    char *unit;
    if (!words_take(line, "a duration", &word))
        return false;
    const int64_t count = strtoll(word.text, &unit, 10);
    const int64_t unit_us = strcmp(unit, "us") == 0   ? 1
                            : strcmp(unit, "ms") == 0 ? 1000
                            : strcmp(unit, "s") == 0  ? 1000000
                                                      : 0;
    if (!isdigit((unsigned char)word.text[0]) || !unit_us || count > INT32_MAX)
        return words_refuse(line, "'%s' is not a duration such as 250us, 30ms or 2s", word.text);
    *us = count * unit_us;
    return true;
}

bool words_take_constants(struct words *line, int64_t *out)
{
    struct word word;
    if (!words_take(line, "a constant such as O_RDONLY", &word))
        return false;
    *out = 0;
    for (const char *name = word.text;; name++) {
        const size_t length = strcspn(name, "|");
        const struct constant *known = constants;
        while (known->name && (strncmp(known->name, name, length) != 0 || known->name[length]))
            known++;
        if (!known->name)
            return words_refuse(line, "'%.*s' is not a known constant", (int)length, name);
        *out |= known->value;
        name += length;
        if (!*name)
            return true;
    }
}

bool words_take_node(struct words *line, int node_count, int *out)
{
    struct word word;
    if (!words_take(line, "a node", &word))
        return false;
    if (word.bytes != 2 || word.text[0] != 'n' || word.text[1] < '1' ||
        word.text[1] - '0' > node_count)
        return words_refuse(line, "the nodes are n1 to n%d, not '%s'", node_count, word.text);
    *out = word.text[1] - '1';
    return true;
}

const char *words_take_rest(struct words *line)
{
    words_are_left(line);
    const char *rest = line->rest;
    line->rest += strlen(rest);
    return rest;
}

bool words_end(struct words *line)
{
    return !words_are_left(line) || words_refuse(line, "'%s' is not expected here", line->rest);
}

const char *words_quote(const char *data, size_t bytes)
{
    static char quoted[QUOTED_BYTES];
    struct text text = {quoted, sizeof(quoted), 0};
    size_t i = 0;
    text_add(&text, "\"");
    for (; i < bytes && text.used < sizeof(quoted) - 2 * sizeof("\\ooo"); i++) {
        const unsigned char c = (unsigned char)data[i];
        if (c == '\n')
            text_add(&text, "\\n");
        else
            text_add(&text, isprint(c) && c != '"' && c != '\\' ? "%c" : "\\%03o", c);
    }
    text_add(&text, i < bytes ? "\"..." : "\"");
    return quoted;
}
