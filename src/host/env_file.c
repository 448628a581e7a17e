/* SPDX-License-Identifier: MIT */
#include "host/env_file.h"

#include <string.h>

#include "base/utf8.h"

#define LINE_ENDS "\r\n"
#define BLANKS    " \t"

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c);
}

static char take(struct env_reader *r)
{
    char c = *r->at;
    r->at += c != '\0';
    r->newlines += c == '\n';
    return c;
}

/* Drops whitespace at both ends, and makes each other run of it one space. */
static void squeeze(char *text)
{
    char *out = text;
    for (const char *at = text; *at; at++)
        if (!is_one_of(*at, BLANKS LINE_ENDS))
            *out++ = *at;
        else if (out > text && out[-1] != ' ')
            *out++ = ' ';
    out -= out > text && out[-1] == ' ';
    *out = '\0';
}

/* Quotes and escapes are those of take_word(). */
void env_file_squeeze_between_words(char *text)
{
    char *out = text, quote = '\0';
    for (const char *at = text; *at;) {
        const size_t blanks = quote ? 0 : strspn(at, BLANKS LINE_ENDS);
        at += blanks;
        if (!*at)
            break;
        if (blanks && out > text)
            *out++ = ' ';
        if (*at == '\\' && at[1])
            *out++ = *at++;
        else if (*at == quote)
            quote = '\0';
        else if (!quote && is_one_of(*at, "'\""))
            quote = *at;
        *out++ = *at++;
    }
    *out = '\0';
}

/* Returns whether the last line skipped is a comment that ends with a backslash. */
static bool skip_comments(struct env_reader *r)
{
    bool continued = false;
    for (;;) {
        r->at += strspn(r->at, BLANKS);
        if (!is_one_of(*r->at, "#;" LINE_ENDS))
            return continued;
        size_t bytes = strcspn(r->at, LINE_ENDS);
        continued = bytes && r->at[bytes - 1] == '\\';
        r->at += bytes;
        take(r);
    }
}

static char *copy_quoted(struct env_reader *r, char *out)
{
    char quote = take(r);
    for (char c = take(r); c && c != quote; c = take(r)) {
        bool escapes = c == '\\' && quote == '"' && is_one_of(*r->at, "\"\\`$\n");
        if (escapes)
            c = take(r);
        if (!escapes || c != '\n')
            *out++ = c;
    }
    return out;
}

/* Quotes count only at the start, or after another quoted part. The result is never longer. */
static char *take_value(struct env_reader *r)
{
    char *value = r->at, *out = value;
    for (r->at += strspn(r->at, BLANKS); is_one_of(*r->at, "'\""); r->at += strspn(r->at, BLANKS))
        out = copy_quoted(r, out);
    for (char c = take(r); c && !is_one_of(c, LINE_ENDS); c = take(r)) {
        if (c == '\\')
            c = take(r);
        if (c && !is_one_of(c, LINE_ENDS))
            *out++ = c;
    }
    *out = '\0';
    env_file_squeeze_between_words(value);
    return value;
}

bool env_file_next(struct env_reader *r, struct env_entry *entry)
{
    bool continued = skip_comments(r);
    char *name = r->at, *end = name + strcspn(name, "=" LINE_ENDS);
    if (*name == '\0')
        return false;
    *entry = (struct env_entry){.line = r->newlines + 1, .name = name, .may_be_comment = continued};
    r->at = end;
    if (take(r) == '=')
        entry->value = take_value(r);
    *end = '\0';
    squeeze(name);
    return true;
}

static bool is_text(const char *at)
{
    for (size_t left = strlen(at), bytes; left; at += bytes, left -= bytes) {
        uint32_t code;
        bytes = utf8_decode(at, left, &code);
        if (!bytes || (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xfffe) == 0xfffe)
            return false;
    }
    return true;
}

bool env_file_is_refused(const struct env_entry *entry)
{
    return entry->value && !(is_text(entry->name) && is_text(entry->value));
}

/* Unlike in the file, quotes count anywhere, and a backslash escapes within single ones too. */
static const char *take_word(const char *at, struct array *words)
{
    for (char quote = '\0'; *at && (quote || !is_one_of(*at, BLANKS LINE_ENDS)); at++) {
        if (*at == '\\') {
            if (at[1])
                array_append(words, ++at, 1);
        } else if (*at == quote) {
            quote = '\0';
        } else if (!quote && is_one_of(*at, "'\"")) {
            quote = *at;
        } else {
            array_append(words, at, 1);
        }
    }
    array_append(words, "", 1);
    return at;
}

void env_file_split(const char *value, struct array *words)
{
    while (*(value += strspn(value, BLANKS LINE_ENDS)))
        value = take_word(value, words);
}
