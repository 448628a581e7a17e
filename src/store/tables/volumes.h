/* SPDX-License-Identifier: MIT */
/*
 * volumes.h - the rows of volumes: their totals and quotas.
 *
 * Commands name inodes, and a file does not know its directory. So each inode carries the number of
 * its volume, which it inherits when it is made. Numbers are never reused, and one without a row
 * means no volume: removing a volume deletes one row, whatever its size.
 *
 * tree.c and xattrs.c count every row that they change, so the totals are exact after each command.
 * A rule that adds something asks volumes_admit() before it changes anything.
 *
 * The transaction keeps the row that it used last (txn.volume), and writes it when it needs another
 * or saves its state. A rollback restores that copy with the rest of `struct txn`.
 *
 * Threads: the one with the writer's transaction; any, where `sql` is given.
 */
#ifndef RAFTFS_STORE_TABLES_VOLUMES_H
#define RAFTFS_STORE_TABLES_VOLUMES_H

#include "store/tables/tree.h"

bool volumes_read(struct sql *sql, uint32_t id, struct store_volume *volume);

/* Replaces `volume` by the one with the next higher ID. False: there is none. */
bool volumes_read_next(struct sql *sql, struct store_volume *volume);

/* NULL: there is no such volume. Valid until the next call of this module. */
const struct store_volume *volumes_get(struct txn *t, uint32_t id);

/* The same, and the entry being applied is its last change from now on. */
const struct store_volume *volumes_touch(struct txn *t, uint32_t id);

/* The inode's volume, or 0. */
uint32_t volumes_of(struct txn *t, const struct inode *inode);
bool volumes_is_root(struct txn *t, const struct inode *inode);

/* An ID for volumes_add(); 0: there are too many volumes. */
uint32_t volumes_take_id(struct txn *t);
void volumes_add(struct txn *t, const struct store_volume *volume);
void volumes_update(struct txn *t, const struct store_volume *volume);
void volumes_remove(struct txn *t, uint32_t id);
void volumes_save(struct txn *t);

/* What store/buffering/buffering.h says of the volume is to be read again at the end of the
 * transaction. */
void volumes_note_buffering(struct txn *t, uint32_t id);

/* `sign` is 1 or -1. An inode counts without its extended attributes. */
void volumes_count_inode(struct txn *t, const struct inode *inode, int sign);
void volumes_count_bytes(struct txn *t, const struct inode *inode, int64_t bytes);
void volumes_count_credential(struct txn *t, uint32_t id, int sign);

/* 0 or -EDQUOT: whether the inode's volume may grow by this much. It may always shrink. */
int volumes_admit(struct txn *t, const struct inode *inode, int64_t bytes, uint64_t files);

#endif
