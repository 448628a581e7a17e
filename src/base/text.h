/* SPDX-License-Identifier: MIT */
/* text.h - builds text, in a fixed buffer or in an array, and finds words in lists. */
#ifndef RAFTFS_BASE_TEXT_H
#define RAFTFS_BASE_TEXT_H

#include <stddef.h>

#include "base/array.h"

/* `out` has a capacity of `bytes`, and holds `used` characters and a NUL. */
struct text {
    char *out;
    size_t bytes;
    size_t used;
};

/* Truncates what does not fit. */
void text_add(struct text *text, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* These two leave a NUL after the array's bytes, also after a failure. */
void text_append(struct array *text, const char *format, ...) __attribute__((format(printf, 2, 3)));
int text_read(struct array *text, int fd, size_t most); /* to its end, or `most`; 0 or -errno */

/* Whether the word is in a list that NULL ends; or in a text, between any of the separators. */
bool text_is_one_of(const char *word, const char *const *list);
bool text_is_listed(const char *word, const char *list, const char *separators);

#endif
