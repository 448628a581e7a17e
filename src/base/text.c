/* SPDX-License-Identifier: MIT */
#include "base/text.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { USUAL_BYTES = 160, READ_BYTES = 64 * 1024 };

void text_add(struct text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int n = vsnprintf(t->out + t->used, t->bytes - t->used, format, args);
    va_end(args);
    if (n > 0)
        t->used = t->used + (size_t)n < t->bytes ? t->used + (size_t)n : t->bytes - 1;
}

void text_append(struct array *text, const char *format, ...)
{
    for (size_t start = text->bytes, room = USUAL_BYTES;;) {
        va_list args;
        va_start(args, format);
        int n = vsnprintf(array_extend(text, room), room, format, args);
        va_end(args);
        assert(n >= 0);
        bool fits = (size_t)n < room;
        text->bytes = fits ? start + (size_t)n : start;
        if (fits)
            return;
        room = (size_t)n + 1;
    }
}

int text_read(struct array *text, int fd, size_t most)
{
    ssize_t got;
    do {
        size_t wanted = most < READ_BYTES ? most : READ_BYTES;
        got = read(fd, array_extend(text, wanted + 1), wanted);
        size_t added = got > 0 ? (size_t)got : 0;
        text->bytes -= wanted + 1 - added;
        most -= added;
    } while (got > 0 && most > 0);
    text->data[text->bytes] = '\0';
    return got < 0 ? -errno : 0;
}

bool text_is_one_of(const char *word, const char *const *list)
{
    while (*list && strcmp(word, *list) != 0)
        list++;
    return *list != NULL;
}

bool text_is_listed(const char *word, const char *list, const char *separators)
{
    for (size_t bytes; *list; list += bytes + strspn(list + bytes, separators)) {
        bytes = strcspn(list, separators);
        if (bytes == strlen(word) && memcmp(list, word, bytes) == 0)
            return true;
    }
    return false;
}
