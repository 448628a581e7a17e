/* SPDX-License-Identifier: MIT */
#include "ctl/results.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "ctl/ctl.h"

struct field {
    char *data; /* NULL: there is none */
    size_t bytes;
};

struct result {
    struct field key;
    const char *revision; /* NULL: the key is absent */
    struct field value;
};

static struct field take_field(char **line)
{
    struct field field = {.data = strsep(line, " ")};
    if (field.data) {
        field.bytes = strlen(field.data);
        escape_decode(field.data, &field.bytes);
    }
    return field;
}

static const char *take_index(char **text)
{
    char *line = strsep(text, "\n");
    take_field(&line);
    return line ? line : "null";
}

static bool take_result(char **text, struct result *result)
{
    char *line = strsep(text, "\n");
    take_field(&line);
    result->key = take_field(&line);
    result->revision = strsep(&line, " ");
    result->value = take_field(&line);
    return result->key.data != NULL;
}

bool results_print_values(char *text, bool as_lines)
{
    struct result r;
    bool all = true;
    take_index(&text);
    while (take_result(&text, &r)) {
        all = all && r.value.data;
        if (r.value.data)
            fwrite(r.value.data, 1, r.value.bytes, stdout);
        else
            ctl_fail(CTL_FAILED, "get %.*s: no such key", (int)r.key.bytes, r.key.data);
        bool ends_line = r.value.data && r.value.bytes && r.value.data[r.value.bytes - 1] == '\n';
        if (as_lines && !ends_line)
            putchar('\n');
    }
    return all;
}

/* ---- JSON ---- */

/* The length of the UTF-8 sequence at the start; 0 if it is invalid. */
static size_t sequence_bytes(const uint8_t *at, size_t left)
{
    static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
    if (*at < 0x80)
        return 1;
    size_t bytes = *at < 0xc0 || *at >= 0xf8 ? 0 : *at < 0xe0 ? 2 : *at < 0xf0 ? 3 : 4;
    if (bytes == 0 || bytes > left)
        return 0;
    uint32_t code = *at & (0x7fu >> bytes);
    for (size_t i = 1; i < bytes; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (at[i] & 0x3f);
    }
    bool surrogate = code >= 0xd800 && code < 0xe000;
    return code >= lowest[bytes] && code <= 0x10ffff && !surrogate ? bytes : 0;
}

static bool is_utf8(const uint8_t *data, size_t bytes)
{
    size_t at = 0, taken = 1;
    while (at < bytes && taken) {
        taken = sequence_bytes(data + at, bytes - at);
        at += taken;
    }
    return at == bytes;
}

static void print_string(const uint8_t *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        if (data[i] == '"' || data[i] == '\\')
            printf("\\%c", data[i]);
        else if (data[i] == '\n')
            fputs("\\n", stdout);
        else if (data[i] < ' ')
            printf("\\u%04x", data[i]);
        else
            putchar(data[i]);
    }
}

static void print_base64(const uint8_t *data, size_t bytes)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for (size_t at = 0; at < bytes; at += 3) {
        uint32_t group = 0;
        for (size_t i = 0; i < 3; i++)
            group = group << 8 | (at + i < bytes ? data[at + i] : 0);
        for (size_t i = 0; i < 4; i++)
            putchar(at + i <= bytes ? digits[group >> (18 - 6 * i) & 63] : '=');
    }
}

/* JSON has no strings of arbitrary bytes: those go into the member NAME_base64. */
static void print_member(const char *name, struct field field)
{
    const uint8_t *data = (const uint8_t *)field.data;
    bool is_text = is_utf8(data, field.bytes);
    printf("\"%s%s\":\"", name, is_text ? "" : "_base64");
    (is_text ? print_string : print_base64)(data, field.bytes);
    putchar('"');
}

void results_print_json(char *text)
{
    struct result r;
    printf("{\"index\":%s,\"keys\":[", take_index(&text));
    for (const char *separator = ""; take_result(&text, &r); separator = ",") {
        printf("%s{", separator);
        print_member("key", r.key);
        printf(",\"revision\":%s,", r.value.data ? r.revision : "null");
        if (r.value.data)
            print_member("value", r.value);
        else
            fputs("\"value\":null", stdout);
        putchar('}');
    }
    puts("]}");
}
