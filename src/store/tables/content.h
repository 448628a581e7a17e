/* SPDX-License-Identifier: MIT */
/*
 * content.h - the content of files and symlinks, in chunks of STORE_CHUNK_BYTES.
 *
 * A short first chunk is stored inline in the inode's row (`head`). All others are rows of `body`,
 * each with its hash, so that dropping a chunk need not read it. A chunk is only as long as what
 * was written to it, and the rest reads as zeroes; one that was never written, or was punched out,
 * has no row. No chunk extends beyond the file's size: rows that the table still has there, or in
 * some holes, are garbage (garbage.h).
 *
 * So the cost of a change depends on the data that is stored in its range, not on the range's size.
 *
 * Size, hole count and inline data change in memory: the caller then adds or updates the inode.
 *
 * Threads: the one with the writer's transaction; content_seek() any, within a transaction.
 */
#ifndef RAFTFS_STORE_CONTENT_H
#define RAFTFS_STORE_CONTENT_H

#include "store/tables/tree.h"

void content_write(struct txn *t, struct inode *inode, uint64_t offset, const void *data,
                   size_t bytes);
void content_resize(struct txn *t, struct inode *inode, uint64_t size_bytes);

/* The inode is being deleted. */
void content_remove(struct txn *t, const struct inode *inode);

/* For a copy: a row of `body` as another store has it. */
void content_add_row(struct txn *t, uint64_t ino, uint64_t n, const void *data, size_t bytes);

/* Bytes from the first up to the second offset read as zeroes, and whole chunks are freed. */
void content_punch(struct txn *t, struct inode *inode, uint64_t from, uint64_t to);

/* Whether fallocate(2) supports this mode and range: 0, -EOPNOTSUPP or -EFBIG. */
int content_check_range(uint32_t mode, uint64_t offset, uint64_t size_bytes);

/* SEEK_DATA or SEEK_HOLE from `offset`, which is within the file, at chunk granularity. */
uint64_t content_seek(struct sql *sql, const struct inode *inode, uint64_t offset, bool hole);

/* Sets attr.blocks by size and holes; and the reverse. */
void content_count_blocks(struct inode *inode);
void content_count_holes(struct inode *inode);

/* Copies a range that is not empty and lies within the file. For queries, too. */
void content_read(struct sql *sql, const struct inode *inode, uint64_t offset, size_t bytes,
                  void *out);

#endif
