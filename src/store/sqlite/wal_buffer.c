/* SPDX-License-Identifier: MIT */
#include "store/sqlite/wal_buffer.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "store/sqlite/ballast.h"
#include "store/sqlite/waiting.h"
#include "store/sqlite/wal.h"

enum { CAPACITY_BYTES = 31 * WAL_FRAME_BYTES };

static_assert(CAPACITY_BYTES < 128 * 1024, "SQLite's own VFS takes no longer write");

void wal_buffer_free(struct wal_buffer *b)
{
    memory_free(b->data);
    *b = (struct wal_buffer){0};
}

void wal_buffer_discard(struct wal_buffer *b)
{
    b->bytes = 0;
    b->has_lone_page = false;
}

static bool is_empty(const struct wal_buffer *b)
{
    return b->bytes == 0 && !b->has_lone_page;
}

static int flush(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file)
{
    int rc = b->bytes ? ballast_write_log(ballast, file, b->data, b->bytes, b->offset) : SQLITE_OK;
    int page_at = b->bytes + WAL_FRAME_HEADER_BYTES;
    if (rc == SQLITE_OK && b->has_lone_page) /* it replaces an earlier page of the transaction */
        rc = ballast_write_log(ballast, file, b->data + page_at, VFS_PAGE_BYTES,
                               b->offset + page_at);
    if (rc == SQLITE_OK)
        wal_buffer_discard(b);
    return rc;
}

int wal_buffer_flush_before(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                            int64_t end)
{
    if (is_empty(b) || end <= b->offset)
        return SQLITE_OK;
    return waiting_is_allowed() ? flush(b, ballast, file) : SQLITE_IOERR_READ;
}

static bool continues(const struct wal_buffer *b, int bytes, int64_t offset)
{
    return offset == b->offset + b->bytes && b->bytes + bytes <= CAPACITY_BYTES;
}

/* Where these bytes of the file go, which continue the buffer unless it is empty. */
static uint8_t *place_of(struct wal_buffer *b, int bytes, int64_t offset)
{
    if (!b->data)
        b->data = memory_alloc(CAPACITY_BYTES);
    if (is_empty(b))
        b->offset = offset;
    assert(continues(b, bytes, offset));
    return b->data + b->bytes;
}

static int hold_lone_page(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                          const void *page, int64_t offset)
{
    int64_t frame_at = offset - WAL_FRAME_HEADER_BYTES;
    bool fits = !b->has_lone_page && continues(b, WAL_FRAME_BYTES, frame_at);
    int rc = fits ? SQLITE_OK : flush(b, ballast, file);
    if (rc != SQLITE_OK)
        return rc;
    memcpy(place_of(b, WAL_FRAME_BYTES, frame_at) + WAL_FRAME_HEADER_BYTES, page, VFS_PAGE_BYTES);
    b->has_lone_page = true;
    return SQLITE_OK;
}

static int write_or_hold(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                         const void *data, int bytes, int64_t offset)
{
    bool is_header = wal_frame_of_header(bytes, offset) >= 0;
    bool is_lone_page = wal_frame_of_page(bytes, offset) >= 0 && offset != b->header_end;
    b->header_end = is_header ? offset + bytes : 0;
    if (is_lone_page)
        return hold_lone_page(b, ballast, file, data, offset);
    bool fits = continues(b, bytes, offset) && (is_header || !b->has_lone_page);
    int rc = fits ? SQLITE_OK : flush(b, ballast, file);
    if (rc != SQLITE_OK)
        return rc;
    if (!is_header && is_empty(b))
        return ballast_write_log(ballast, file, data, bytes, offset);
    memcpy(place_of(b, bytes, offset), data, (size_t)bytes);
    b->bytes += b->has_lone_page ? WAL_FRAME_BYTES : bytes;
    b->has_lone_page = false;
    return is_header && wal_header_commits(data) ? flush(b, ballast, file) : SQLITE_OK;
}

int wal_buffer_write(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                     const void *data, int bytes, int64_t offset)
{
    int rc = write_or_hold(b, ballast, file, data, bytes, offset);
    if (rc != SQLITE_OK)
        wal_buffer_discard(b);
    return rc;
}
