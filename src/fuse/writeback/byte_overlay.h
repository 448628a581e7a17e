/* SPDX-License-Identifier: MIT */
/*
 * byte_overlay.h - bytes that replace parts of a file, as sorted *pieces* that do not overlap.
 *
 * A piece is never larger than the put that made it. All zero is the empty overlay.
 */
#ifndef RAFTFS_FUSE_WRITEBACK_BYTE_OVERLAY_H
#define RAFTFS_FUSE_WRITEBACK_BYTE_OVERLAY_H

#include <stddef.h>
#include <stdint.h>

#include "base/array.h"

/* The bytes from `start` up to, but without, `end`. */
struct byte_overlay_piece {
    uint64_t start;
    uint64_t end;
    char *data; /* the overlay's */
};

struct byte_overlay {
    struct array pieces;
    size_t memory_bytes; /* an estimate that includes the cost of each piece */
};

/* Copies the data, which replace what the overlay had there. */
void byte_overlay_put(struct byte_overlay *overlay, uint64_t offset, const void *data,
                      size_t bytes);

/* Removing all pieces frees all memory. */
void byte_overlay_remove(struct byte_overlay *overlay, uint64_t start, uint64_t end);

/* Copies what the overlay has of these bytes to `out`, and leaves the rest of that as it is. */
void byte_overlay_read(const struct byte_overlay *overlay, uint64_t offset, void *out,
                       size_t bytes);

static inline size_t byte_overlay_count(const struct byte_overlay *overlay)
{
    return overlay->pieces.bytes / sizeof(struct byte_overlay_piece);
}

/* Valid until the overlay changes. */
static inline struct byte_overlay_piece *byte_overlay_piece(const struct byte_overlay *overlay,
                                                            size_t index)
{
    return (struct byte_overlay_piece *)(void *)overlay->pieces.data + index;
}

#endif
