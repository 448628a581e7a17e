/* SPDX-License-Identifier: MIT */
/*
 * orphan_data.h - the content of a file that was unlinked while it was open on this node.
 *
 * Its rows stay in place as garbage (garbage.h), which is not freed until the file is closed. So
 * the unlink copies nothing, however large the file is. Later changes are copy-on-write: a chunk is
 * copied to the same offset in a private file, DIR/orphans/INO, before its first change. That file
 * is created on demand, and is open only during a read or write, so orphans use no descriptors.
 *
 * Threads: one at a time. `sql` is any connection in a transaction that sees the rows.
 */
#ifndef RAFTFS_STORE_ORPHAN_DATA_H
#define RAFTFS_STORE_ORPHAN_DATA_H

#include "store/tables/tree.h"

struct orphan_data {
    int dir_fd; /* DIR/orphans */
    uint64_t ino;
    uint64_t old_bytes; /* content from before the unlink ends here */
    uint64_t chunks;    /* their number at the unlink */
    uint8_t *moved;     /* a bit per chunk that is no longer in the database; NULL: none */
    bool has_file;
    uint16_t head_bytes;
    uint8_t head[TREE_HEAD_BYTES];
};

/* Call while `inode` is still in the tree. */
void orphan_data_init(struct orphan_data *r, int dir_fd, struct sql *sql,
                      const struct inode *inode);
void orphan_data_free(struct orphan_data *r); /* with the private file */

/*
 * These handle whole ranges; unwritten parts read as zeroes. The caller maintains the file's size.
 * 0 or a negative errno; an SQLite error stays in `sql`.
 */
int orphan_data_read(const struct orphan_data *r, struct sql *sql, uint64_t offset, size_t bytes,
                     uint8_t *out);
int orphan_data_write(struct orphan_data *r, struct sql *sql, uint64_t offset, const uint8_t *data,
                      size_t bytes);
int orphan_data_clear(struct orphan_data *r, struct sql *sql, uint64_t from, uint64_t to);
int orphan_data_truncate(struct orphan_data *r, uint64_t size_bytes);

/*
 * Copies the first stored chunk from *n on, so that its row can be freed, and advances *n past it.
 */
int orphan_data_move_next(struct orphan_data *r, struct sql *sql, uint64_t *n);

#endif
