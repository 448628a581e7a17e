/* SPDX-License-Identifier: MIT */
/* text.h - appends formatted text to a fixed buffer, truncating what does not fit. */
#ifndef RAFTFS_BASE_TEXT_H
#define RAFTFS_BASE_TEXT_H

#include <stddef.h>

/* `out` has a capacity of `bytes`, and holds `used` characters and a NUL. */
struct text {
    char *out;
    size_t bytes;
    size_t used;
};

void text_add(struct text *text, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
