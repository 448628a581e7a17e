/* SPDX-License-Identifier: MIT */
#include "store/orphans/orphan_data.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/debug_assert.h"
#include "base/memory.h"
#include "disk/disk_watch.h"
#include "store/sqlite/waiting.h"
#include "store/tables/body.h"
#include "store/tables/garbage.h"

/* ---- Which chunks are in the database ---- */

static bool is_moved(const struct orphan_data *r, uint64_t n)
{
    return n >= r->chunks || (r->moved && (r->moved[n / 8] >> n % 8 & 1));
}

static void set_moved(struct orphan_data *r, uint64_t n)
{
    if (!r->moved)
        r->moved = memory_zalloc(r->chunks / 8 + 1);
    r->moved[n / 8] |= (uint8_t)(1 << n % 8);
}

/*
 * Rows that are garbage already are holes of the file, which need no copy. But inline data is no
 * row: it stands for the first chunk even if that chunk's earlier row is still garbage.
 */
static void skip_garbage(struct orphan_data *r, struct sql *sql)
{
    sqlite3_stmt *s = garbage_list(sql, r->ino);
    while (sql_step(sql, s))
        for (uint64_t n = sql_u64(s, 0); n <= sql_u64(s, 1) && n < r->chunks; n++)
            if (n > 0 || !r->head_bytes)
                set_moved(r, n);
    sql_done(s);
}

void orphan_data_init(struct orphan_data *r, int dir_fd, struct sql *sql, const struct inode *inode)
{
    uint64_t bytes = inode->attr.size_bytes;
    *r = (struct orphan_data){.dir_fd = dir_fd,
                              .ino = inode->attr.ino,
                              .old_bytes = bytes,
                              .chunks = (bytes + STORE_CHUNK_BYTES - 1) / STORE_CHUNK_BYTES,
                              .head_bytes = inode->head_bytes};
    memcpy(r->head, inode->head, inode->head_bytes);
    if (r->chunks)
        skip_garbage(r, sql);
}

/* ---- The private file ---- */

static const char watched_name[] = "the data directory's orphans/";

static int open_file(const struct orphan_data *r, int flags)
{
    char name[24];
    snprintf(name, sizeof(name), "%" PRIu64, r->ino);
    int fd = openat(r->dir_fd, name, flags | O_CLOEXEC, 0600);
    return fd < 0 ? -errno : fd;
}

static int open_to_write(struct orphan_data *r)
{
    int fd = open_file(r, O_RDWR | O_CREAT | (r->has_file ? 0 : O_TRUNC));
    if (fd >= 0)
        r->has_file = true;
    return fd;
}

void orphan_data_free(struct orphan_data *r)
{
    char name[24];
    snprintf(name, sizeof(name), "%" PRIu64, r->ino);
    if (r->has_file)
        unlinkat(r->dir_fd, name, 0);
    memory_free(r->moved);
}

static int write_all(int fd, const uint8_t *data, size_t bytes, uint64_t offset)
{
    struct disk_call call;
    ssize_t n = 0;
    disk_call_begin(&call, watched_name);
    while (bytes > 0 && (n = pwrite(fd, data, bytes, (off_t)offset)) > 0) {
        data += n;
        offset += (uint64_t)n;
        bytes -= (size_t)n;
    }
    return disk_call_end(&call, n < 0 ? -errno : bytes > 0 ? -ENOSPC : 0);
}

/* Its end, and all holes, read as zeroes. */
static int read_file(int fd, uint8_t *out, size_t bytes, uint64_t offset)
{
    struct disk_call call;
    ssize_t n = 0;
    disk_call_begin(&call, watched_name);
    while (bytes > 0 && (n = pread(fd, out, bytes, (off_t)offset)) > 0) {
        out += n;
        offset += (uint64_t)n;
        bytes -= (size_t)n;
    }
    memset(out, 0, bytes);
    return disk_call_end(&call, n < 0 ? -errno : 0);
}

/* ---- Chunks ---- */

/* A part of one chunk. */
struct piece {
    uint64_t n;
    size_t at;
    size_t bytes;
};

static struct piece first_piece(uint64_t offset, size_t bytes)
{
    struct piece p = {.n = offset / STORE_CHUNK_BYTES, .at = (size_t)(offset % STORE_CHUNK_BYTES)};
    p.bytes = STORE_CHUNK_BYTES - p.at < bytes ? STORE_CHUNK_BYTES - p.at : bytes;
    return p;
}

/* How many of the chunk's bytes from before the unlink are still valid. */
static size_t old_bytes_of(const struct orphan_data *r, uint64_t n)
{
    uint64_t start = n * STORE_CHUNK_BYTES;
    uint64_t left = r->old_bytes > start ? r->old_bytes - start : 0;
    return left < STORE_CHUNK_BYTES ? (size_t)left : STORE_CHUNK_BYTES;
}

static void copy_piece(const struct orphan_data *r, const struct piece *p, const void *chunk,
                       size_t chunk_bytes, uint8_t *out)
{
    size_t end = old_bytes_of(r, p->n);
    if (end > chunk_bytes)
        end = chunk_bytes;
    if (end > p->at + p->bytes)
        end = p->at + p->bytes;
    if (end > p->at)
        memcpy(out, (const uint8_t *)chunk + p->at, end - p->at);
}

/* Reads a chunk that was not moved. Returns how many of its bytes are stored. */
static size_t read_old(const struct orphan_data *r, struct sql *sql, const struct piece *p,
                       uint8_t *out)
{
    size_t bytes = 0;
    memset(out, 0, p->bytes);
    if (p->n == 0 && r->head_bytes) {
        copy_piece(r, p, r->head, r->head_bytes, out);
        return r->head_bytes;
    }
    sqlite3_stmt *s = body_get_any(sql, r->ino, p->n);
    if (sql_step(sql, s)) {
        const void *data = body_data(sql, s, 0, &bytes);
        copy_piece(r, p, data, bytes, out);
    }
    sql_done(s);
    return bytes;
}

static int read_pieces(const struct orphan_data *r, struct sql *sql, int fd, uint64_t offset,
                       size_t bytes, uint8_t *out)
{
    int status = 0;
    while (bytes > 0 && status == 0) {
        struct piece p = first_piece(offset, bytes);
        if (!is_moved(r, p.n))
            read_old(r, sql, &p, out);
        else if (fd >= 0)
            status = read_file(fd, out, p.bytes, offset);
        else
            memset(out, 0, p.bytes);
        out += p.bytes;
        offset += p.bytes;
        bytes -= p.bytes;
    }
    return status;
}

int orphan_data_read(const struct orphan_data *r, struct sql *sql, uint64_t offset, size_t bytes,
                     uint8_t *out)
{
    debug_assert(waiting_is_allowed());
    int fd = r->has_file ? open_file(r, O_RDONLY) : -1;
    if (r->has_file && fd < 0)
        return fd;
    int status = read_pieces(r, sql, fd, offset, bytes, out);
    if (fd >= 0)
        close(fd);
    return status;
}

static int move(struct orphan_data *r, struct sql *sql, int fd, uint64_t n)
{
    uint8_t data[STORE_CHUNK_BYTES];
    struct piece whole = {.n = n, .bytes = old_bytes_of(r, n)};
    if (is_moved(r, n))
        return 0;
    size_t bytes = read_old(r, sql, &whole, data);
    if (bytes > whole.bytes)
        bytes = whole.bytes;
    int status = sql->error ? sql->error : write_all(fd, data, bytes, n * STORE_CHUNK_BYTES);
    if (status == 0)
        set_moved(r, n);
    return status;
}

/* The first chunk from n on that may have content; r->chunks if there is none. */
static uint64_t next_stored(const struct orphan_data *r, struct sql *sql, uint64_t n)
{
    if (n == 0 && r->head_bytes)
        return 0;
    sqlite3_stmt *s = body_list_hashes(sql, r->ino, n);
    uint64_t found = sql_step(sql, s) && sql_u64(s, 0) == r->ino ? sql_u64(s, 1) : r->chunks;
    sql_done(s);
    return found < r->chunks ? found : r->chunks;
}

int orphan_data_move_next(struct orphan_data *r, struct sql *sql, uint64_t *n)
{
    uint64_t stored = next_stored(r, sql, *n);
    if (sql->error)
        return sql->error;
    for (; *n < stored; ++*n)
        set_moved(r, *n);
    ++*n;
    if (stored == r->chunks || is_moved(r, stored))
        return 0;
    int fd = open_to_write(r);
    if (fd < 0)
        return fd;
    int status = move(r, sql, fd, stored);
    close(fd);
    return status;
}

int orphan_data_write(struct orphan_data *r, struct sql *sql, uint64_t offset, const uint8_t *data,
                      size_t bytes)
{
    debug_assert(waiting_is_allowed());
    int fd = open_to_write(r);
    if (fd < 0)
        return fd;
    int status = 0;
    uint64_t end = (offset + bytes + STORE_CHUNK_BYTES - 1) / STORE_CHUNK_BYTES;
    for (uint64_t n = offset / STORE_CHUNK_BYTES; n < end && status == 0; n++)
        status = move(r, sql, fd, n);
    if (status == 0)
        status = write_all(fd, data, bytes, offset);
    close(fd);
    return status;
}

/* Drops the chunks from both the database and the private file. */
static int clear_chunks(struct orphan_data *r, uint64_t first, uint64_t end)
{
    int fd = open_to_write(r);
    if (fd < 0)
        return fd;
    int status =
        fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  (off_t)(first * STORE_CHUNK_BYTES), (off_t)((end - first) * STORE_CHUNK_BYTES));
    if (status < 0)
        status = -errno;
    close(fd);
    for (uint64_t n = first; status == 0 && n < end && n < r->chunks; n++)
        set_moved(r, n);
    return status;
}

int orphan_data_clear(struct orphan_data *r, struct sql *sql, uint64_t from, uint64_t to)
{
    debug_assert(waiting_is_allowed());
    static const uint8_t zeroes[STORE_CHUNK_BYTES];
    uint64_t first = (from + STORE_CHUNK_BYTES - 1) / STORE_CHUNK_BYTES;
    uint64_t end = to / STORE_CHUNK_BYTES;
    if (first > end) /* within one */
        return orphan_data_write(r, sql, from, zeroes, (size_t)(to - from));
    int status = first < end ? clear_chunks(r, first, end) : 0;
    if (status == 0 && from < first * STORE_CHUNK_BYTES)
        status =
            orphan_data_write(r, sql, from, zeroes, (size_t)(first * STORE_CHUNK_BYTES - from));
    if (status == 0 && end * STORE_CHUNK_BYTES < to)
        status = orphan_data_write(r, sql, end * STORE_CHUNK_BYTES, zeroes,
                                   (size_t)(to - end * STORE_CHUNK_BYTES));
    return status;
}

int orphan_data_truncate(struct orphan_data *r, uint64_t size_bytes)
{
    debug_assert(waiting_is_allowed());
    if (r->has_file) {
        int fd = open_to_write(r);
        if (fd < 0)
            return fd;
        int status = ftruncate(fd, (off_t)size_bytes) < 0 ? -errno : 0;
        close(fd);
        if (status < 0)
            return status;
    }
    if (size_bytes < r->old_bytes)
        r->old_bytes = size_bytes;
    return 0;
}
