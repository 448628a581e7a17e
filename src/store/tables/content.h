/* SPDX-License-Identifier: MIT */
/*
 * content.h - what a file or symlink holds, in chunks of STORE_CHUNK_BYTES.
 *
 * The first chunk stands in the inode's row as long as it is short (its head), all others in rows
 * of `body`, where the hash of each stands too, so that dropping one need not read it. A chunk is
 * as long as what was written to it; the rest reads as zeroes, and one that was never written, or
 * was punched out, is not there at all. No chunk reaches beyond the file's size: what the table
 * still holds there, as in some holes, is garbage (garbage.h).
 *
 * So the cost of a change grows with what is stored where it is made, and not with its range.
 *
 * Size, holes and head change in memory: the caller adds or updates the inode afterwards.
 *
 * Threads: the one that has the writer's transaction; content_seek() any one within a transaction.
 */
#ifndef RAFTFS_STORE_CONTENT_H
#define RAFTFS_STORE_CONTENT_H

#include "store/tables/tree.h"

void content_write(struct txn *t, struct inode *inode, uint64_t offset, const void *data,
                   size_t bytes);
void content_resize(struct txn *t, struct inode *inode, uint64_t size_bytes);

/* Bytes from the first up to the second offset read as zeroes, and whole chunks are freed. */
void content_punch(struct txn *t, struct inode *inode, uint64_t from, uint64_t to);

/* Whether fallocate(2) with this mode can be had for this range: 0, -EOPNOTSUPP or -EFBIG. */
int content_check_range(uint32_t mode, uint64_t offset, uint64_t size_bytes);

/* Where data, or a hole, begins at or behind `offset`, which is within the file: by chunks. */
uint64_t content_seek(struct sql *sql, const struct inode *inode, uint64_t offset, bool hole);

/* Sets attr.blocks by size and holes. */
void content_count_blocks(struct inode *inode);

/* What a chunk counts for in the fingerprint. */
uint64_t content_hash(uint64_t ino, uint64_t n, const void *data, size_t bytes);
tree_scrub_fn content_scrub_row;

/* Copies a range that is not empty and lies within the file. For queries, too. */
void content_read(struct sql *sql, const struct inode *inode, uint64_t offset, size_t bytes,
                  void *out);

#endif
