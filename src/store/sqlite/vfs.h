/* SPDX-License-Identifier: MIT */
/*
 * vfs.h - page checksums beneath SQLite.
 *
 * A VFS over the system's own that keeps a checksum of every database page in the page's reserved
 * bytes. A page that does not match is never handed to SQLite: the read fails with
 * SQLITE_IOERR_DATA. The write-ahead log carries SQLite's own checksums, which are checked too.
 * The log's index is this process's alone (shm.h). A failed sync of a database that has a
 * write-ahead log, or of that log, ends the process (disk/file.h).
 */
#ifndef RAFTFS_STORE_SQLITE_VFS_H
#define RAFTFS_STORE_SQLITE_VFS_H

#include <sqlite3.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct ballast;

enum {
    VFS_PAGE_BYTES = 4096,
    VFS_RESERVED_BYTES = 8,                         /* at the end of each page: its checksum */
    VFS_LOCK_PAGE = (1 << 30) / VFS_PAGE_BYTES + 1, /* a hole in every database, without one */
};

#define VFS_NAME "raftfs-checksum"

/* Whether its checksum is right; pages are numbered from 1. */
bool vfs_page_is_good(const uint8_t page[VFS_PAGE_BYTES], uint64_t number);

/*
 * While it is on, pages of this connection's database, but for the first, read as zeroes, and those
 * of the write-ahead log as they are: they are about to be overwritten whole, and what they hold
 * need be neither read nor right.
 */
void vfs_set_blind(sqlite3 *db, bool on);

/* From now on, what this connection writes to the database goes at this pace; NULL: at no pace. */
struct pace;
void vfs_set_pace(sqlite3 *db, const struct pace *pace);

/*
 * Write-back of the database begins after every 256 KiB, so that no more is allocated at once. `fd`
 * is a descriptor of that file which outlives the connection.
 */
void vfs_set_small_extents(sqlite3 *db, int fd);

/* What this connection writes finds room there (ballast.h). Once it has read. */
void vfs_set_ballast(sqlite3 *db, struct ballast *ballast);

/* Called before this connection writes a page of the database. */
typedef void vfs_write_hook(void *ctx, uint64_t number);
void vfs_set_write_hook(sqlite3 *db, vfs_write_hook *hook, void *ctx);

/*
 * Called after each page was read from this database file. Returns 0 to keep it, 1 if it has
 * replaced it by a good page, or a negative errno to fail the read.
 */
typedef int vfs_overlay(void *ctx, uint64_t number, uint8_t page[VFS_PAGE_BYTES]);
void vfs_set_overlay(sqlite3_file *file, vfs_overlay *overlay, void *ctx);

/*
 * A bad page is then not logged, and a failed sync does not end the process: both are only
 * returned, to a caller that expects them or discards the database. Before the connection has read.
 */
void vfs_set_quiet(sqlite3 *db);

/*
 * SQLite calls every failed write -EIO or -ENOSPC. If `status` is one of these, and a write of this
 * thread has failed since the last call, returns its error, such as -EROFS or -EDQUOT. Else
 * `status`.
 */
int vfs_take_write_error(int status);

/* The pages that are committed to the write-ahead log. Once it has read, and while none writes. */
int vfs_wal_pages(sqlite3 *db);

/* Whether the disk has failed to read a database within the last minute. Any thread. */
bool vfs_read_failed_recently(void);

/*
 * Grows with each write to a database or its write-ahead log, and with each page that a thread
 * reads after it has called vfs_count_reads(). Any thread.
 */
uint64_t vfs_transfers(void);
void vfs_count_reads(void);

/* Registers the VFS; once or more, any thread. 0 or -EIO. */
int vfs_register(void);

/* After that: registers it under another name too, with its own xOpen. The caller unregisters. */
void vfs_register_copy(sqlite3_vfs *copy, const char *name,
                       int (*open_file)(sqlite3_vfs *, const char *, sqlite3_file *, int, int *));

/* A number as SQLite's files store it: big-endian. */
static inline uint32_t vfs_u32(const uint8_t *p)
{
    return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

#endif
