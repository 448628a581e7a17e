/* SPDX-License-Identifier: MIT */
#include "base/escape.h"

static bool is_plain(unsigned char byte)
{
    return byte > ' ' && byte != 0x7f && byte != '\\';
}

size_t escape_length(const void *data, size_t bytes)
{
    const unsigned char *in = data;
    size_t length = 0;
    for (size_t i = 0; i < bytes; i++)
        length += is_plain(in[i]) ? 1 : ESCAPE_BYTES;
    return length;
}

char *escape_encode(char *out, const void *data, size_t bytes)
{
    const unsigned char *in = data;
    for (size_t i = 0; i < bytes; i++) {
        if (is_plain(in[i])) {
            *out++ = (char)in[i];
            continue;
        }
        *out++ = '\\';
        *out++ = (char)('0' + (in[i] >> 6));
        *out++ = (char)('0' + (in[i] >> 3 & 7));
        *out++ = (char)('0' + (in[i] & 7));
    }
    return out;
}

void escape_append(struct array *text, const void *data, size_t bytes)
{
    escape_encode(array_extend(text, escape_length(data, bytes)), data, bytes);
}

static bool is_digit_up_to(char c, char highest)
{
    return c >= '0' && c <= highest;
}

bool escape_decode(char *text, size_t *bytes)
{
    const char *in = text, *end = text + *bytes;
    char *out = text;
    while (in < end) {
        if (*in != '\\') {
            *out++ = *in++;
            continue;
        }
        if (end - in < ESCAPE_BYTES || !is_digit_up_to(in[1], '3') || !is_digit_up_to(in[2], '7') ||
            !is_digit_up_to(in[3], '7'))
            return false;
        *out++ = (char)((in[1] - '0') << 6 | (in[2] - '0') << 3 | (in[3] - '0'));
        in += ESCAPE_BYTES;
    }
    *bytes = (size_t)(out - text);
    return true;
}

size_t escape_decode_string(char *text)
{
    size_t bytes = strlen(text);
    escape_decode(text, &bytes);
    text[bytes] = '\0';
    return bytes;
}
