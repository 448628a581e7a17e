/* SPDX-License-Identifier: MIT */
#include "fuse/writeback/byte_overlay.h"

#include <assert.h>

enum { PIECE_COST_BYTES = 128 }; /* its entry, the array's spare capacity, the allocator's header */

/* The index of the first piece that ends after `offset`, or the count. */
static size_t find(const struct byte_overlay *overlay, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = byte_overlay_count(overlay); low < high;) {
        size_t middle = low + (high - low) / 2;
        if (byte_overlay_piece(overlay, middle)->end <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void insert(struct byte_overlay *overlay, size_t index, uint64_t offset, const void *data,
                   size_t bytes)
{
    const size_t following = byte_overlay_count(overlay) - index;
    array_extend(&overlay->pieces, sizeof(struct byte_overlay_piece));
    struct byte_overlay_piece *at = byte_overlay_piece(overlay, index);
    memmove(at + 1, at, following * sizeof(*at));
    *at = (struct byte_overlay_piece){offset, offset + bytes,
                                      memcpy(memory_alloc(bytes), data, bytes)};
    overlay->memory_bytes += PIECE_COST_BYTES + bytes;
}

/* Afterwards no piece spans `offset`. Returns the index of the first one that follows it. */
static size_t split(struct byte_overlay *overlay, uint64_t offset)
{
    const size_t index = find(overlay, offset);
    if (index == byte_overlay_count(overlay) || byte_overlay_piece(overlay, index)->start >= offset)
        return index;
    const struct byte_overlay_piece whole = *byte_overlay_piece(overlay, index);
    const size_t head_bytes = offset - whole.start;
    insert(overlay, index + 1, offset, whole.data + head_bytes, whole.end - offset);
    *byte_overlay_piece(overlay, index) =
        (struct byte_overlay_piece){whole.start, offset, memory_realloc(whole.data, head_bytes)};
    overlay->memory_bytes -= whole.end - offset;
    return index + 1;
}

void byte_overlay_remove(struct byte_overlay *overlay, uint64_t start, uint64_t end)
{
    if (start >= end || byte_overlay_count(overlay) == 0)
        return;
    const size_t first = split(overlay, start), after = split(overlay, end);
    for (size_t i = first; i < after; i++) {
        const struct byte_overlay_piece *piece = byte_overlay_piece(overlay, i);
        overlay->memory_bytes -= PIECE_COST_BYTES + (piece->end - piece->start);
        memory_free(piece->data);
    }
    memmove(byte_overlay_piece(overlay, first), byte_overlay_piece(overlay, after),
            (byte_overlay_count(overlay) - after) * sizeof(struct byte_overlay_piece));
    overlay->pieces.bytes -= (after - first) * sizeof(struct byte_overlay_piece);
    if (byte_overlay_count(overlay) == 0) {
        assert(overlay->memory_bytes == 0);
        array_free(&overlay->pieces);
    }
}

void byte_overlay_put(struct byte_overlay *overlay, uint64_t offset, const void *data, size_t bytes)
{
    byte_overlay_remove(overlay, offset, offset + bytes);
    if (bytes)
        insert(overlay, find(overlay, offset), offset, data, bytes);
}

void byte_overlay_read(const struct byte_overlay *overlay, uint64_t offset, void *out, size_t bytes)
{
    for (size_t i = find(overlay, offset); i < byte_overlay_count(overlay); i++) {
        const struct byte_overlay_piece *piece = byte_overlay_piece(overlay, i);
        const uint64_t start = piece->start > offset ? piece->start : offset;
        const uint64_t end = piece->end < offset + bytes ? piece->end : offset + bytes;
        if (start >= end)
            break;
        memcpy((char *)out + (start - offset), piece->data + (start - piece->start), end - start);
    }
}
