/* SPDX-License-Identifier: MIT */
/*
 * orphan_data.h - the content of a file that has left the tree while it was open on this node.
 *
 * Its rows stay where they are, as garbage (garbage.h) that is not freed before the file is closed:
 * nothing is copied when the file goes, however large it is. Chunks that are changed from then on
 * stand in a private file, DIR/orphans/INO, at the place that they have in the content; each is
 * copied there before its first change. The private file is made by the first change, and is open
 * only while it is read or written: many orphans take no descriptors.
 *
 * Threads: one at a time. `sql` is any connection within a transaction that shows the rows.
 */
#ifndef RAFTFS_STORE_ORPHAN_DATA_H
#define RAFTFS_STORE_ORPHAN_DATA_H

#include "store/tables/tree.h"

struct orphan_data {
    int dir_fd; /* DIR/orphans */
    uint64_t ino;
    uint64_t old_bytes; /* nothing is left behind it of what the file held when it went */
    uint64_t chunks;    /* it had so many */
    uint8_t *moved;     /* a bit for each of them that is not in the database; NULL: none */
    bool has_file;
    uint16_t head_bytes;
    uint8_t head[TREE_HEAD_BYTES];
};

/* What `inode`, which is still in the tree, leaves behind. */
void orphan_data_init(struct orphan_data *r, int dir_fd, struct sql *sql,
                      const struct inode *inode);
void orphan_data_free(struct orphan_data *r); /* with the private file */

/*
 * Whole ranges; where nothing was written they read as zeroes. The file's size is the caller's
 * affair. 0 or a negative errno; an error of SQLite's stays in `sql`.
 */
int orphan_data_read(const struct orphan_data *r, struct sql *sql, uint64_t offset, size_t bytes,
                     uint8_t *out);
int orphan_data_write(struct orphan_data *r, struct sql *sql, uint64_t offset, const uint8_t *data,
                      size_t bytes);
int orphan_data_clear(struct orphan_data *r, struct sql *sql, uint64_t from, uint64_t to);
int orphan_data_truncate(struct orphan_data *r, uint64_t size_bytes);

/* Copies the first stored chunk from *n on, so that its row may go, and advances *n past it. */
int orphan_data_move_next(struct orphan_data *r, struct sql *sql, uint64_t *n);

#endif
