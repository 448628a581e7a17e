/* SPDX-License-Identifier: MIT */
#include "http/token_text.h"

#include <iconv.h>
#include <stdint.h>
#include <string.h>

static bool begins_with(const char *text, size_t bytes, const char *mark)
{
    return bytes >= strlen(mark) && memcmp(text, mark, strlen(mark)) == 0;
}

/* The byte order mark gives the order. Two bytes become at most three. */
static void append_utf16(struct array *out, const char *text, size_t bytes)
{
    size_t room = 2 * bytes;
    char *from = (char *)text, *to = array_extend(out, room);
    iconv_t decoder = iconv_open("UTF-8", "UTF-16");
    if ((intptr_t)decoder != -1) {
        iconv(decoder, &from, &bytes, &to, &room);
        iconv_close(decoder);
    }
    out->bytes -= room;
    if (bytes > 0)
        array_append(out, "", 1);
}

struct array token_text_normalize(const char *text, size_t bytes)
{
    struct array out = {0};
    size_t mark_bytes = begins_with(text, bytes, "\xef\xbb\xbf") ? 3 : 0;
    if (begins_with(text, bytes, "\xff\xfe") || begins_with(text, bytes, "\xfe\xff"))
        append_utf16(&out, text, bytes);
    else if (bytes > mark_bytes)
        array_append(&out, text + mark_bytes, bytes - mark_bytes);
    bool has_lf = out.bytes && memchr(out.data, '\n', out.bytes);
    for (size_t i = 0; !has_lf && i < out.bytes; i++)
        if (out.data[i] == '\r')
            out.data[i] = '\n';
    return out;
}
