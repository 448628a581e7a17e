/* SPDX-License-Identifier: MIT */
/*
 * label.h - a transaction's label, which the history shows beside its user.
 *
 * Any writer may choose it, so it is one printable word: it cannot pass for another column or line
 * of a log. Pure; any thread.
 */
#ifndef RAFTFS_FORMATS_LABEL_H
#define RAFTFS_FORMATS_LABEL_H

#include "base/utf8.h"

#define LABEL_RULE "1 to 64 bytes of printable UTF-8, without spaces or backslashes"

enum { LABEL_BYTES = 64 };

static inline bool label_is_blank(uint32_t code)
{
    return code == ' ' || code == 0xa0 || code == 0x1680 || (code >= 0x2000 && code <= 0x200b) ||
           code == 0x202f || code == 0x205f || code == 0x3000 || code == 0xfeff;
}

static inline bool label_is_valid(const char *label, size_t bytes)
{
    for (size_t at = 0, length; at < bytes; at += length) {
        uint32_t code;
        length = utf8_decode(label + at, bytes - at, &code);
        if (length == 0 || !utf8_is_printable(code) || label_is_blank(code) || code == '\\')
            return false;
    }
    return bytes > 0 && bytes <= LABEL_BYTES;
}

#endif
