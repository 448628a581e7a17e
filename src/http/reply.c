/* SPDX-License-Identifier: MIT */
#include "http/reply.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "http/key.h"

enum { LINE_BYTES = 2 * KEY_BYTES };

struct reply reply_copy(const char *type, const void *body, size_t bytes)
{
    struct reply reply = {.status = 200, .type = type, .bytes = bytes};
    reply.body = memory_alloc(bytes + 1);
    if (bytes)
        memcpy(reply.body, body, bytes);
    reply.body[bytes] = '\0';
    return reply;
}

struct reply reply_clone(const struct reply *reply)
{
    struct reply clone = *reply;
    clone.body = memcpy(memory_alloc(reply->bytes + 1), reply->body, reply->bytes + 1);
    return clone;
}

/* Takes over `text`. */
static struct reply with_newline(unsigned status, const char *type, char *text)
{
    size_t bytes = strlen(text);
    text = memory_realloc(text, bytes + 2);
    memcpy(text + bytes, "\n", 2);
    return (struct reply){.status = status, .type = type, .body = text, .bytes = bytes + 1};
}

struct reply reply_json(json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_REAL_PRECISION(6));
    assert(text); /* all strings are UTF-8, and Jansson allocates through base/memory.h */
    json_decref(value);
    return with_newline(200, "application/json", text);
}

struct reply reply_line(unsigned status, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    return with_newline(status, "text/plain; charset=utf-8", key_to_text(line, strlen(line)));
}

void reply_free(struct reply *reply)
{
    memory_free(reply->body);
    *reply = (struct reply){0};
}

json_t *reply_string(const char *text)
{
    char *escaped = key_to_text(text, strlen(text));
    json_t *string = json_string(escaped);
    memory_free(escaped);
    return string;
}
