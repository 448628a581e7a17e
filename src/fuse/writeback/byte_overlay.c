/* SPDX-License-Identifier: MIT */
#include "fuse/writeback/byte_overlay.h"

#include <assert.h>

enum { PIECE_COST_BYTES = 128 }; /* its entry, the array's spare capacity, the allocator's header */

/* The index of the first piece that ends after `offset`, or the count. */
static size_t find(const struct overlay *overlay, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = overlay_count(overlay); low < high;) {
        size_t middle = low + (high - low) / 2;
        if (overlay_piece(overlay, middle)->end <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void insert(struct overlay *overlay, size_t index, uint64_t offset, const void *data,
                   size_t bytes)
{
    const size_t following = overlay_count(overlay) - index;
    array_extend(&overlay->pieces, sizeof(struct overlay_piece));
    struct overlay_piece *at = overlay_piece(overlay, index);
    memmove(at + 1, at, following * sizeof(*at));
    *at = (struct overlay_piece){offset, offset + bytes, memcpy(memory_alloc(bytes), data, bytes)};
    overlay->memory_bytes += PIECE_COST_BYTES + bytes;
}

/* Afterwards no piece spans `offset`. Returns the index of the first one that follows it. */
static size_t split(struct overlay *overlay, uint64_t offset)
{
    const size_t index = find(overlay, offset);
    if (index == overlay_count(overlay) || overlay_piece(overlay, index)->start >= offset)
        return index;
    const struct overlay_piece whole = *overlay_piece(overlay, index);
    const size_t head_bytes = offset - whole.start;
    insert(overlay, index + 1, offset, whole.data + head_bytes, whole.end - offset);
    *overlay_piece(overlay, index) =
        (struct overlay_piece){whole.start, offset, memory_realloc(whole.data, head_bytes)};
    overlay->memory_bytes -= whole.end - offset;
    return index + 1;
}

void overlay_remove(struct overlay *overlay, uint64_t start, uint64_t end)
{
    if (start >= end || overlay_count(overlay) == 0)
        return;
    const size_t first = split(overlay, start), after = split(overlay, end);
    for (size_t i = first; i < after; i++) {
        const struct overlay_piece *piece = overlay_piece(overlay, i);
        overlay->memory_bytes -= PIECE_COST_BYTES + (piece->end - piece->start);
        memory_free(piece->data);
    }
    memmove(overlay_piece(overlay, first), overlay_piece(overlay, after),
            (overlay_count(overlay) - after) * sizeof(struct overlay_piece));
    overlay->pieces.bytes -= (after - first) * sizeof(struct overlay_piece);
    if (overlay_count(overlay) == 0) {
        assert(overlay->memory_bytes == 0);
        array_free(&overlay->pieces);
    }
}

void overlay_put(struct overlay *overlay, uint64_t offset, const void *data, size_t bytes)
{
    overlay_remove(overlay, offset, offset + bytes);
    if (bytes)
        insert(overlay, find(overlay, offset), offset, data, bytes);
}

void overlay_read(const struct overlay *overlay, uint64_t offset, void *out, size_t bytes)
{
    for (size_t i = find(overlay, offset); i < overlay_count(overlay); i++) {
        const struct overlay_piece *piece = overlay_piece(overlay, i);
        const uint64_t start = piece->start > offset ? piece->start : offset;
        const uint64_t end = piece->end < offset + bytes ? piece->end : offset + bytes;
        if (start >= end)
            break;
        memcpy((char *)out + (start - offset), piece->data + (start - piece->start), end - start);
    }
}
