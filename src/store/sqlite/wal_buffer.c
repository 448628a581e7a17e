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
}

static int flush(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file)
{
    int rc = b->bytes ? ballast_write_log(ballast, file, b->data, b->bytes, b->offset) : SQLITE_OK;
    if (rc == SQLITE_OK)
        b->bytes = 0;
    return rc;
}

int wal_buffer_flush_before(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                            int64_t end)
{
    if (b->bytes == 0 || end <= b->offset)
        return SQLITE_OK;
    return waiting_is_allowed() ? flush(b, ballast, file) : SQLITE_IOERR_READ;
}

static void hold(struct wal_buffer *b, const void *data, int bytes, int64_t offset)
{
    if (!b->data)
        b->data = memory_alloc(CAPACITY_BYTES);
    if (b->bytes == 0)
        b->offset = offset;
    assert(offset == b->offset + b->bytes && b->bytes + bytes <= CAPACITY_BYTES);
    memcpy(b->data + b->bytes, data, (size_t)bytes);
    b->bytes += bytes;
}

static int write_or_hold(struct wal_buffer *b, struct ballast *ballast, sqlite3_file *file,
                         const void *data, int bytes, int64_t offset)
{
    bool continues = offset == b->offset + b->bytes && b->bytes + bytes <= CAPACITY_BYTES;
    int rc = continues ? SQLITE_OK : flush(b, ballast, file);
    if (rc != SQLITE_OK)
        return rc;
    bool is_header = wal_frame_of_header(bytes, offset) >= 0;
    if (!is_header && b->bytes == 0)
        return ballast_write_log(ballast, file, data, bytes, offset);
    hold(b, data, bytes, offset);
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
