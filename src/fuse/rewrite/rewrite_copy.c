/* SPDX-License-Identifier: MIT */
/*
 * rewrite_copy.c - the copy of what a rewrite has written, from which it restores its value.
 *
 * Beyond 128 MiB of copies on a mount, values over 16 KiB get none, and are not restored.
 */
#include <string.h>

#include "base/memory.h"
#include "fuse/rewrite/layer.h"
#include "fuse/rewrite/rewrite_parts.h"

/* One byte at a large offset takes a large copy, so their sum is limited. Small ones always fit. */
static bool grow_copy(struct handle *handle, size_t bytes)
{
    enum { SMALL_COPY_BYTES = 16 * 1024, ALL_COPIES_BYTES = 128 * 1024 * 1024 };
    struct rewriter *w = &handle->rewrite.rewriter;
    size_t capacity = bytes > 2 * w->copy_capacity ? bytes : 2 * w->copy_capacity;
    size_t all = handle->mount->rewrites->rewrite_copy_bytes - w->copy_capacity + capacity;
    if (bytes > SMALL_COPY_BYTES && all > ALL_COPIES_BYTES)
        return false;
    handle->mount->rewrites->rewrite_copy_bytes = all;
    w->copy_capacity = capacity;
    w->copy = memory_realloc(w->copy, capacity);
    return true;
}

void rewrite_add_to_copy(struct handle *handle, const struct command *write)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    uint64_t end = write->offset + write->data_bytes;
    w->copy_lost = w->copy_lost || end > STORE_VALUE_BYTES ||
                   (end > w->copy_capacity && !grow_copy(handle, end));
    if (w->copy_lost || end == 0)
        return;
    if (write->offset > w->copy_bytes)
        memset(w->copy + w->copy_bytes, 0, write->offset - w->copy_bytes);
    memcpy(w->copy + write->offset, write->data, write->data_bytes);
    w->copy_bytes = end > w->copy_bytes ? end : w->copy_bytes;
}

void rewrite_drop_copy(struct handle *handle)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    handle->mount->rewrites->rewrite_copy_bytes -= w->copy_capacity;
    memory_free(w->copy);
    w->copy = NULL;
    w->copy_bytes = w->copy_capacity = 0;
}
