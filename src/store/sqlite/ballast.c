/* SPDX-License-Identifier: MIT */
/*
 * The ballast shrinks in small pieces, so that other programs which wait for space get as little of
 * it as possible. A journalling filesystem frees the space only at its next commit, hence the sync.
 *
 * Each page in the write-ahead log may need new space in the database, and a checkpoint that cannot
 * finish frees nothing. So the ballast covers all those pages, at least CHECKPOINT_PAGES, plus the
 * log space that deletes need.
 */
#include "store/sqlite/ballast.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "disk/space.h"
#include "host/degraded.h"
#include "store/sqlite/checkpoint.h"
#include "store/sqlite/vfs.h"

enum {
    LOG_BYTES = 4 * 1024 * 1024,
    LEAST_BYTES = CHECKPOINT_PAGES * VFS_PAGE_BYTES + LOG_BYTES,
    /* The WAL is larger only during a snapshot. Covering that would take the Raft log's space. */
    COVERED_BYTES = CHECKPOINT_MAX_PAGES * VFS_PAGE_BYTES * 3 / 2,
    PIECE_BYTES = 1024 * 1024,
};

struct ballast {
    int fd;
    pthread_mutex_t lock;        /* of what follows, for those that change it */
    _Atomic(int64_t) bytes;      /* what it has */
    _Atomic(int64_t) most_bytes; /* 0: none can be made here */
};

int64_t ballast_bytes(const struct ballast *b)
{
    return b->bytes;
}

bool ballast_is_due(const struct ballast *b, struct disk_space disk)
{
    int64_t missing = b->most_bytes - b->bytes;
    return missing > 0 && space_allows_ballast(disk, (uint64_t)missing);
}

/* Each piece is an extent of its own, since btrfs frees only whole extents. */
static void fill(struct ballast *b)
{
    if (b->bytes >= b->most_bytes || !ballast_is_due(b, disk_space_unreserved(b->fd)))
        return;
    while (b->bytes < b->most_bytes && fallocate(b->fd, 0, b->bytes, PIECE_BYTES) == 0)
        b->bytes += PIECE_BYTES;
    if (b->bytes < b->most_bytes && errno == EOPNOTSUPP) {
        b->most_bytes = 0;
        degraded_set(FEATURE_BALLAST,
                     "the data directory's filesystem lacks fallocate, so deletes can fail once "
                     "the disk is full. Move the directory to ext4, XFS or btrfs");
    }
}

void ballast_cover(struct ballast *b, int64_t waiting_bytes)
{
    if (waiting_bytes > COVERED_BYTES)
        waiting_bytes = COVERED_BYTES;
    int64_t bytes = (waiting_bytes + PIECE_BYTES - 1) / PIECE_BYTES * PIECE_BYTES + LOG_BYTES;
    pthread_mutex_lock(&b->lock);
    if (b->most_bytes > 0) {
        b->most_bytes = bytes > LEAST_BYTES ? bytes : LEAST_BYTES;
        if (b->bytes > b->most_bytes && ftruncate(b->fd, b->most_bytes) == 0)
            b->bytes = b->most_bytes;
        fill(b);
    }
    pthread_mutex_unlock(&b->lock);
}

struct ballast *ballast_open(const char *dir, bool is_member)
{
    char path[4096 + 16];
    struct stat st;
    struct ballast *b = memory_zalloc(sizeof(*b));
    snprintf(path, sizeof(path), "%s/ballast", dir);
    pthread_mutex_init(&b->lock, NULL);
    bool is_allowed = !is_member || space_allows_reserves(disk_space(dir));
    b->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | (is_allowed ? 0 : O_TRUNC), 0600);
    if (is_allowed && b->fd >= 0 && fstat(b->fd, &st) == 0) {
        b->most_bytes = LEAST_BYTES;
        b->bytes = (int64_t)st.st_blocks * 512 < st.st_size ? 0 : st.st_size; /* as a copy may be */
        fill(b);
    }
    return b;
}

void ballast_close(struct ballast *b)
{
    if (!b)
        return;
    if (b->fd >= 0)
        close(b->fd);
    pthread_mutex_destroy(&b->lock);
    memory_free(b);
}

/* False if it is already down to what must be left. */
static bool give(struct ballast *b, int64_t leave_bytes)
{
    pthread_mutex_lock(&b->lock);
    int64_t bytes = b->bytes - PIECE_BYTES > leave_bytes ? b->bytes - PIECE_BYTES : leave_bytes;
    bool given = bytes < b->bytes && ftruncate(b->fd, bytes) == 0 && fsync(b->fd) == 0;
    if (given)
        b->bytes = bytes;
    pthread_mutex_unlock(&b->lock);
    return given;
}

int64_t ballast_spare_bytes(const struct ballast *b)
{
    int64_t bytes = b->bytes - LOG_BYTES;
    return bytes > 0 ? bytes : 0;
}

bool ballast_spare(struct ballast *b)
{
    return give(b, LOG_BYTES);
}

bool ballast_release(struct ballast *b)
{
    return give(b, 0);
}

/* SQLite takes an exceeded quota for a failure of the disk. */
static int write_once(sqlite3_file *file, const void *data, int bytes, int64_t offset)
{
    int rc = file->pMethods->xWrite(file, data, bytes, offset), error = 0;
    if (rc == SQLITE_IOERR_WRITE)
        file->pMethods->xFileControl(file, SQLITE_FCNTL_LAST_ERRNO, &error);
    return error == EDQUOT ? SQLITE_FULL : rc;
}

int ballast_write_page(struct ballast *b, sqlite3_file *file, const void *data, int bytes,
                       int64_t offset)
{
    int rc;
    do
        rc = write_once(file, data, bytes, offset);
    while (rc == SQLITE_FULL && b && ballast_spare(b));
    return rc;
}

int ballast_write_log(struct ballast *b, sqlite3_file *file, const void *data, int bytes,
                      int64_t offset)
{
    int rc;
    do
        rc = write_once(file, data, bytes, offset);
    while (rc == SQLITE_FULL && b && ballast_release(b));
    return rc;
}
