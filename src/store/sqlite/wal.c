/* SPDX-License-Identifier: MIT */
#include "store/sqlite/wal.h"

#include <string.h>

enum {
    HEADER_BYTES = 32,
    HEADER_SALTS_AT = 16,
    HEADER_SUM_AT = 24,
    FRAME_COMMIT_AT = 4,
    FRAME_SALTS_AT = 8,
    FRAME_SUM_AT = 16,
    SUM_BYTES = 8,
    FRAME_SUMMED_BYTES = 8, /* of its header */
};

struct sum {
    uint32_t a;
    uint32_t b;
};

static struct sum load_sum(const uint8_t *p)
{
    return (struct sum){.a = vfs_u32(p), .b = vfs_u32(p + 4)};
}

/* SQLite's own: of words in the byte order of the machine that made the file. */
static inline struct sum add(struct sum sum, const uint8_t *data, int bytes, bool swapped)
{
#pragma GCC unroll 8
    for (int i = 0; i < bytes; i += 8) {
        uint32_t words[2];
        memcpy(words, data + i, sizeof(words));
        sum.a += (swapped ? __builtin_bswap32(words[0]) : words[0]) + sum.b;
        sum.b += (swapped ? __builtin_bswap32(words[1]) : words[1]) + sum.a;
    }
    return sum;
}

static int64_t frame_at(int64_t frame)
{
    return HEADER_BYTES + frame * WAL_FRAME_BYTES;
}

int64_t wal_frame_of_page(int bytes, int64_t offset)
{
    int64_t at = offset - HEADER_BYTES - WAL_FRAME_HEADER_BYTES;
    return bytes == VFS_PAGE_BYTES && at >= 0 && at % WAL_FRAME_BYTES == 0 ? at / WAL_FRAME_BYTES
                                                                           : -1;
}

int64_t wal_frame_of_header(int bytes, int64_t offset)
{
    int64_t at = offset - HEADER_BYTES;
    return bytes == WAL_FRAME_HEADER_BYTES && at >= 0 && at % WAL_FRAME_BYTES == 0
               ? at / WAL_FRAME_BYTES
               : -1;
}

bool wal_header_commits(const uint8_t header[WAL_FRAME_HEADER_BYTES])
{
    return vfs_u32(header + FRAME_COMMIT_AT) != 0;
}

/* ---- The transaction that is under way ---- */

void wal_watch_init(struct wal_watch *w)
{
    *w = (struct wal_watch){.unsettled = INT64_MAX, .headed = -1, .paged = -1};
}

static void unsettle(struct wal_watch *w, int64_t frame)
{
    if (frame < w->unsettled)
        w->unsettled = frame;
}

void wal_watch_write(struct wal_watch *w, const uint8_t *data, int bytes, int64_t offset)
{
    static const uint8_t none[16]; /* no salts and no sum yet */
    int64_t header = wal_frame_of_header(bytes, offset);
    int64_t page = wal_frame_of_page(bytes, offset);
    if (offset == 0) {
        wal_watch_init(w); /* the log starts over */
    } else if (page >= 0) {
        w->paged = page == w->headed ? -1 : page;
        w->headed = -1;
        if (w->paged >= 0) /* before its header, or over an earlier page of the transaction */
            unsettle(w, page);
    } else if (header >= 0) {
        w->headed = header == w->paged ? -1 : header;
        w->paged = -1;
        if (memcmp(data + FRAME_SUMMED_BYTES, none, sizeof(none)) == 0)
            unsettle(w, header);
        else if (header == w->unsettled)
            w->unsettled++;
    }
}

/* ---- Checking ---- */

bool wal_header_salts(const uint8_t *data, int bytes, int64_t offset, uint64_t *salts)
{
    if (offset != 0 || bytes != HEADER_BYTES)
        return false;
    memcpy(salts, data + HEADER_SALTS_AT, sizeof(*salts));
    return true;
}

bool wal_is_settled(const struct wal_watch *w, int64_t frame)
{
    return frame < w->unsettled;
}

/* `before`: the sum that stands in front of the frame. Inlined, the loop has no test of `swapped`.
 */
static inline bool has_sum(const uint8_t *before, const uint8_t *header, const uint8_t *page,
                           bool swapped)
{
    struct sum want = load_sum(header + FRAME_SUM_AT);
    struct sum sum = add(load_sum(before), header, FRAME_SUMMED_BYTES, swapped);
    sum = add(sum, page, VFS_PAGE_BYTES, swapped);
    return sum.a == want.a && sum.b == want.b;
}

static bool is_good(const uint8_t *before, const uint8_t *header, const uint8_t *page)
{
    return has_sum(before, header, page, false) || has_sum(before, header, page, true);
}

/*
 * By one call, from the sum in front of the frame to its end. The page of another frame may lie
 * between, but copying that takes less time than a call for each part.
 */
int wal_read_page(sqlite3_file *file, int64_t frame, uint64_t salts, uint8_t page[VFS_PAGE_BYTES])
{
    uint8_t piece[SUM_BYTES + VFS_PAGE_BYTES + WAL_FRAME_BYTES];
    int64_t from = frame ? frame_at(frame - 1) + FRAME_SUM_AT : HEADER_SUM_AT;
    int header_at = (int)(frame_at(frame) - from);
    int rc = file->pMethods->xRead(file, piece, header_at + WAL_FRAME_BYTES, from);
    if (rc != SQLITE_OK)
        return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_IOERR_DATA : rc; /* the file was truncated */
    const uint8_t *header = piece + header_at;
    memcpy(page, header + WAL_FRAME_HEADER_BYTES, VFS_PAGE_BYTES);
    bool is_current = memcmp(header + FRAME_SALTS_AT, &salts, sizeof(salts)) == 0;
    return is_current && is_good(piece, header, page) ? SQLITE_OK : SQLITE_IOERR_DATA;
}
