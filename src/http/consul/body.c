/* SPDX-License-Identifier: MIT */
#include "http/consul/body.h"

#include <inttypes.h>

#include "http/client_limits.h"
#include "http/consul/output.h"
#include "http/consul/parameters.h"

enum { MOST_VALUES = 64 * LIMIT_OPERATIONS, MOST_DEPTH = 32 }; /* an operation has up to 14 and 3 */

/* Of the text outside strings. For valid JSON, no count is too low. */
struct shape {
    size_t values;
    size_t operations; /* the values in an outermost list that is not empty */
    size_t depth;
    size_t deepest;
    size_t line;
    size_t negative_line; /* of the first minus sign; 0: there is none */
};

static void count(struct shape *shape, char byte)
{
    if (byte == '[' || byte == '{') {
        shape->operations += shape->depth == 0 && byte == '[';
        shape->values++;
        if (++shape->depth > shape->deepest)
            shape->deepest = shape->depth;
    } else if (byte == ']' || byte == '}') {
        shape->depth -= shape->depth > 0;
    } else if (byte == ',') {
        shape->operations += shape->depth == 1 && shape->operations > 0;
        shape->values++;
    } else if (byte == '\n') {
        shape->line++;
    } else if (byte == '-' && !shape->negative_line) {
        shape->negative_line = shape->line;
    }
}

/* Copies the text, with large numbers wrapped. */
static struct shape scan(const struct array *body, struct array *out)
{
    struct shape shape = {.line = 1};
    bool quoted = false;
    for (size_t at = 0, bytes; at < body->bytes; at += bytes) {
        const char *next = body->data + at;
        uint64_t number;
        bytes = 0;
        while (!quoted && at + bytes < body->bytes && next[bytes] >= '0' && next[bytes] <= '9')
            bytes++;
        if (parameters_parse_number(next, bytes, &number) && number > INT64_MAX) {
            text_append(out, "%*" PRId64, (int)bytes, (int64_t)number);
            continue;
        }
        if (!quoted)
            count(&shape, *next);
        if (bytes == 0)
            bytes = quoted && *next == '\\' && at + 1 < body->bytes ? 2 : 1;
        quoted ^= *next == '"';
        array_append(out, next, bytes);
    }
    return shape;
}

static struct reply check(const struct shape *shape)
{
    if (shape->operations > LIMIT_OPERATIONS)
        return reply_line(413, "Transaction contains too many operations (%zu > %d)",
                          shape->operations, LIMIT_OPERATIONS);
    if (shape->values > MOST_VALUES || shape->deepest > MOST_DEPTH)
        return reply_line(400, "Failed to parse body: it has over %d values, or over %d levels",
                          MOST_VALUES, MOST_DEPTH);
    return (struct reply){0};
}

struct reply body_refuse(const char *what, const json_error_t *error)
{
    return reply_line(400, "%s: line %d, column %d: %s", what, error->line, error->column,
                      error->text);
}

struct reply body_parse(const struct array *body, json_t **value)
{
    struct array text = {0};
    struct shape shape = scan(body, &text);
    struct reply refusal = check(&shape);
    json_error_t error;
    *value = NULL;
    if (!refusal.status)
        *value = json_loadb(text.bytes ? text.data : "", text.bytes, JSON_DECODE_ANY, &error);
    if (!refusal.status && !*value)
        refusal = body_refuse("Failed to parse body", &error);
    if (!refusal.status && shape.negative_line)
        refusal = reply_line(400, "Failed to parse body: line %zu: a number is negative",
                             shape.negative_line);
    array_free(&text);
    return refusal;
}
