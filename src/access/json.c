/* SPDX-License-Identifier: MIT */
#include "access/json.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "access/base64.h"
#include "base/utf8.h"

static unsigned depth;
static bool needs_comma;

/* ---- Strings ---- */

static bool is_utf8(const uint8_t *data, size_t bytes)
{
    size_t at = 0, taken = 1;
    while (at < bytes && taken) {
        uint32_t code;
        taken = utf8_decode(data + at, bytes - at, &code);
        at += taken;
    }
    return at == bytes;
}

static void print_escaped(const uint8_t *data, size_t bytes)
{
    for (size_t at = 0, taken; at < bytes; at += taken ? taken : 1) {
        uint32_t code;
        taken = utf8_decode(data + at, bytes - at, &code);
        if (taken == 0)
            fputs("\\ufffd", stdout);
        else if (data[at] == '"' || data[at] == '\\')
            printf("\\%c", data[at]);
        else if (data[at] == '\n')
            fputs("\\n", stdout);
        else if (!utf8_is_printable(code))
            printf("\\u%04x", code);
        else
            fwrite(data + at, 1, taken, stdout);
    }
}

static void print_base64(const uint8_t *data, size_t bytes)
{
    struct array text = {0};
    base64_encode(&text, data, bytes);
    fwrite(text.data, 1, text.bytes, stdout);
    array_free(&text);
}

/* ---- Structure ---- */

static void begin_value(const char *name, const char *suffix)
{
    if (needs_comma)
        putchar(',');
    needs_comma = true;
    if (!name)
        return;
    putchar('"');
    print_escaped((const uint8_t *)name, strlen(name));
    printf("%s\":", suffix);
}

static void begin(const char *name, char bracket)
{
    begin_value(name, "");
    putchar(bracket);
    needs_comma = false;
    depth++;
}

static void end(char bracket)
{
    assert(depth > 0);
    putchar(bracket);
    needs_comma = --depth > 0;
    if (depth == 0)
        putchar('\n');
}

void json_begin_object(const char *name)
{
    begin(name, '{');
}

void json_end_object(void)
{
    end('}');
}

void json_begin_array(const char *name)
{
    begin(name, '[');
}

void json_end_array(void)
{
    end(']');
}

/* ---- Values ---- */

void json_add_null(const char *name)
{
    begin_value(name, "");
    fputs("null", stdout);
}

void json_add_bool(const char *name, bool value)
{
    begin_value(name, "");
    fputs(value ? "true" : "false", stdout);
}

void json_add_number(const char *name, uint64_t value)
{
    begin_value(name, "");
    printf("%ju", (uintmax_t)value);
}

void json_add_number_if(const char *name, bool is_known, uint64_t value)
{
    if (is_known)
        json_add_number(name, value);
    else
        json_add_null(name);
}

void json_add_signed(const char *name, int64_t value)
{
    begin_value(name, "");
    printf("%jd", (intmax_t)value);
}

static void add_quoted(const char *name, const void *data, size_t bytes, bool base64)
{
    begin_value(name, base64 ? "_base64" : "");
    putchar('"');
    (base64 ? print_base64 : print_escaped)(data, bytes);
    putchar('"');
}

void json_add_string(const char *name, const char *text)
{
    if (text)
        add_quoted(name, text, strlen(text), false);
    else
        json_add_null(name);
}

void json_add_bytes(const char *name, const void *data, size_t bytes)
{
    assert(name);
    if (data)
        add_quoted(name, data, bytes, !is_utf8(data, bytes));
    else
        json_add_null(name);
}
