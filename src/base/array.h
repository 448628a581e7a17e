/* SPDX-License-Identifier: MIT */
/* array.h - a byte array that grows at its end. All zero is an empty one. One thread at a time. */
#ifndef RAFTFS_BASE_ARRAY_H
#define RAFTFS_BASE_ARRAY_H

#include <string.h>

#include "base/memory.h"

struct array {
    char *data;
    size_t bytes;
    size_t capacity;
};

/* Returns the new bytes, which are not zeroed. Earlier pointers into the array become invalid. */
static inline void *array_extend(struct array *a, size_t bytes)
{
    if (!a->data || a->bytes + bytes > a->capacity) {
        a->capacity = 2 * a->capacity + bytes + 256;
        a->data = memory_realloc(a->data, a->capacity);
    }
    a->bytes += bytes;
    return a->data + a->bytes - bytes;
}

static inline void array_append(struct array *a, const void *data, size_t bytes)
{
    if (bytes)
        memcpy(array_extend(a, bytes), data, bytes);
}

static inline void array_free(struct array *a)
{
    memory_free(a->data);
    *a = (struct array){0};
}

#endif
