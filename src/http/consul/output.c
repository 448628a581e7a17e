/* SPDX-License-Identifier: MIT */
#include "http/consul/output.h"

#include <inttypes.h>

#include "access/base64.h"
#include "base/utf8.h"

enum { INDENT = 4 };

void output_next(struct array *out)
{
    if (out->bytes > 0 && out->data[out->bytes - 1] != '[')
        array_append(out, ",", 1);
}

/* Markup is escaped too, so that no page can mistake a key for its own text. */
static bool needs_escape(uint32_t code)
{
    return code < ' ' || code == '<' || code == '>' || code == '&' || code == 0x2028 ||
           code == 0x2029;
}

void output_string(struct array *out, const char *text, size_t bytes)
{
    array_append(out, "\"", 1);
    for (size_t at = 0; at < bytes;) {
        uint32_t code;
        size_t length = utf8_decode(text + at, bytes - at, &code);
        if (length == 0 || needs_escape(code))
            text_append(out, "\\u%04" PRIx32, length ? code : 0xfffd);
        else if (code == '"' || code == '\\')
            text_append(out, "\\%c", text[at]);
        else
            array_append(out, text + at, length);
        at += length ? length : 1;
    }
    array_append(out, "\"", 1);
}

void output_entry(struct array *out, const struct item *item)
{
    /* The attribute may have been copied from another cluster. */
    bool knows_creation = item->created > 0 && item->created < item->revision;
    text_append(out, "{\"LockIndex\":%" PRIu64 ",\"Key\":", item->locks);
    output_string(out, item->key, strlen(item->key));
    text_append(out, ",\"Flags\":%" PRIu64 ",\"Value\":%s", item->flags,
                item->bytes ? "\"" : "null");
    base64_encode(out, item->value, item->bytes);
    text_append(out, "%s", item->bytes ? "\"" : "");
    if (item->session)
        text_append(out, ",\"Session\":\"%s\"", item->session); /* readout.c has validated it */
    text_append(out, ",\"CreateIndex\":%" PRIu64 ",\"ModifyIndex\":%" PRIu64 "}",
                knows_creation ? item->created : item->revision, readout_modify_index(item));
}

static void new_line(struct array *out, size_t depth)
{
    array_append(out, "\n", 1);
    memset(array_extend(out, INDENT * depth), ' ', INDENT * depth);
}

/* `json` is compact, and ends with a NUL. */
static struct array indent(const char *json)
{
    struct array out = {0};
    size_t depth = 0;
    for (const char *next = json; *next;) {
        size_t bytes = strncmp(next, "[]", 2) == 0 ? 2 : 1;
        if (*next == '"') {
            while (next[bytes] != '"')
                bytes += next[bytes] == '\\' ? 2 : 1;
            bytes++;
        }
        if (*next == ']' || *next == '}')
            new_line(&out, --depth);
        array_append(&out, next, bytes);
        if (*next == ':')
            array_append(&out, " ", 1);
        else if (*next == ',')
            new_line(&out, depth);
        else if (bytes == 1 && (*next == '[' || *next == '{'))
            new_line(&out, ++depth);
        next += bytes;
    }
    array_append(&out, "\n", sizeof("\n"));
    return out;
}

struct reply output_reply(unsigned status, struct array *out, bool pretty)
{
    array_append(out, "", 1);
    struct array text = pretty ? indent(out->data) : *out;
    if (pretty)
        array_free(out);
    *out = (struct array){0};
    return (struct reply){
        .status = status, .type = "application/json", .body = text.data, .bytes = text.bytes - 1};
}
