/* SPDX-License-Identifier: MIT */
#include "http/token_text.h"

#include <stdint.h>
#include <string.h>

static bool begins_with(const char *text, size_t bytes, const char *mark)
{
    return bytes >= strlen(mark) && memcmp(text, mark, strlen(mark)) == 0;
}

static void append_utf8(struct array *out, uint32_t code)
{
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = (unsigned)(code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    array_append(out, &(uint8_t){(uint8_t)(leads[more] | code >> 6 * more)}, 1);
    while (more-- > 0)
        array_append(out, &(uint8_t){(uint8_t)(0x80 | (code >> 6 * more & 0x3f))}, 1);
}

static uint32_t unit_at(const uint8_t *text, size_t bytes, size_t at)
{
    bool big_endian = text[0] == 0xfe;
    return at + 1 < bytes ? (uint32_t)text[at + !big_endian] << 8 | text[at + big_endian] : 0;
}

static void append_utf16(struct array *out, const uint8_t *text, size_t bytes)
{
    for (size_t at = 2; at < bytes; at += 2) {
        uint32_t code = unit_at(text, bytes, at), next = unit_at(text, bytes, at + 2);
        if ((code & 0xfc00) == 0xd800 && (next & 0xfc00) == 0xdc00) {
            code = 0x10000 + ((code & 0x3ff) << 10 | (next & 0x3ff));
            at += 2;
        }
        append_utf8(out, code >= 0xd800 && code <= 0xdfff ? 0 : code);
    }
}

struct array token_text_normalize(const char *text, size_t bytes)
{
    struct array out = {0};
    size_t mark_bytes = begins_with(text, bytes, "\xef\xbb\xbf") ? 3 : 0;
    if (begins_with(text, bytes, "\xff\xfe") || begins_with(text, bytes, "\xfe\xff"))
        append_utf16(&out, (const uint8_t *)text, bytes);
    else if (bytes > mark_bytes)
        array_append(&out, text + mark_bytes, bytes - mark_bytes);
    bool has_lf = out.bytes && memchr(out.data, '\n', out.bytes);
    for (size_t i = 0; !has_lf && i < out.bytes; i++)
        if (out.data[i] == '\r')
            out.data[i] = '\n';
    return out;
}
