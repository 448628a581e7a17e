/* SPDX-License-Identifier: MIT */
/* utf8.h - decodes UTF-8, for programs that print names and values. Pure; any thread. */
#ifndef RAFTFS_BASE_UTF8_H
#define RAFTFS_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* The length of the first sequence, and its code point; 0 if it is invalid. `left` is not 0. */
static inline size_t utf8_decode(const void *data, size_t left, uint32_t *code)
{
    static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
    const uint8_t *at = data;
    *code = *at;
    if (*at < 0x80)
        return 1;
    size_t bytes = *at < 0xc0 || *at >= 0xf8 ? 0 : *at < 0xe0 ? 2 : *at < 0xf0 ? 3 : 4;
    if (bytes == 0 || bytes > left)
        return 0;
    *code &= 0x7fu >> bytes;
    for (size_t i = 1; i < bytes; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        *code = *code << 6 | (at[i] & 0x3f);
    }
    bool surrogate = *code >= 0xd800 && *code < 0xe000;
    return *code >= lowest[bytes] && *code <= 0x10ffff && !surrogate ? bytes : 0;
}

/* False for control characters, and for those that break a line or reorder text. */
static inline bool utf8_is_printable(uint32_t code)
{
    bool control = code < ' ' || (code >= 0x7f && code <= 0x9f);
    bool reorders = code == 0x61c || code == 0x200e || code == 0x200f ||
                    (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
    return !control && !reorders;
}

#endif
