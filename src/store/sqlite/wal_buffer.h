/* SPDX-License-Identifier: MIT */
/*
 * wal_buffer.h - coalesces the writes to SQLite's write-ahead log.
 *
 * SQLite writes each frame with two calls, header and page; since version 3.55 the page may come
 * first. The buffer holds consecutive frames back, and writes them with fewer calls, in the file's
 * order. As before that version, checksums then reject a frame that a kill has torn.
 *
 * The header of a transaction's commit frame flushes the buffer, and if its page follows, that is
 * written directly. So a commit is in the file, or has failed, before
 * SQLite syncs it or shows it to other connections; and a sync, a checkpoint or a truncation never
 * needs what is held. Only the transaction itself reads those frames, and flushes them first.
 *
 * After a rollback the buffer has obsolete frames. They must be discarded before another
 * connection may write there.
 *
 * Results are SQLite's codes. Threads: as the file's.
 */
#ifndef RAFTFS_STORE_SQLITE_WAL_BUFFER_H
#define RAFTFS_STORE_SQLITE_WAL_BUFFER_H

#include <sqlite3.h>
#include <stdint.h>

struct ballast;

/* All zero is an empty one. */
struct wal_buffer {
    uint8_t *data;  /* allocated at the first use */
    int64_t offset; /* in the file */
    int bytes;
    bool has_lone_page; /* of the frame after those bytes, whose header may come next */
    int64_t header_end; /* in the file, if the last write was a frame's header; otherwise 0 */
};

void wal_buffer_free(struct wal_buffer *buffer);

/* A failure may be that of an earlier write. SQLite rolls back then, so all is discarded. */
int wal_buffer_write(struct wal_buffer *buffer, struct ballast *ballast, sqlite3_file *file,
                     const void *data, int bytes, int64_t offset);

/* Before a read that ends at `end`. If it fails, the frames stay: the transaction may go on. */
int wal_buffer_flush_before(struct wal_buffer *buffer, struct ballast *ballast, sqlite3_file *file,
                            int64_t end);

void wal_buffer_discard(struct wal_buffer *buffer);

#endif
