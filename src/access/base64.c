/* SPDX-License-Identifier: MIT */
#include "access/base64.h"

#include <stdint.h>

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void base64_encode(struct array *out, const void *data, size_t bytes)
{
    const unsigned char *in = data;
    char *text = array_extend(out, (bytes + 2) / 3 * 4);
    for (size_t at = 0; at < bytes; at += 3) {
        size_t left = bytes - at;
        uint32_t group = 0;
        for (size_t i = 0; i < 3; i++)
            group = group << 8 | (i < left ? in[at + i] : 0);
        for (size_t i = 0; i < 4; i++)
            *text++ = (char)(i <= left ? digits[group >> (18 - 6 * i) & 63] : '=');
    }
}

bool base64_decode(struct array *out, const char *text, size_t bytes)
{
    uint32_t group = 0;
    size_t count = 0, padding = 0;
    for (size_t at = 0; at < bytes; at++) {
        if (text[at] == '\r' || text[at] == '\n')
            continue;
        const char *digit = memchr(digits, text[at], sizeof(digits) - 1);
        if (text[at] == '=' && count >= 2)
            padding++;
        else if (!digit || padding)
            return false;
        group = group << 6 | (digit ? (uint32_t)(digit - digits) : 0);
        if (++count == 4) {
            const uint8_t three[] = {(uint8_t)(group >> 16), (uint8_t)(group >> 8), (uint8_t)group};
            array_append(out, three, 3 - padding);
            count = 0;
        }
    }
    return count == 0;
}
