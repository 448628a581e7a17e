/* SPDX-License-Identifier: MIT */
/*
 * redo.h - applies a volume's record (effects.h) to a replica of that volume.
 *
 * The replica counts its own totals, and must arrive at those of the record unless it withholds
 * something (withhold.h). A record that is malformed, or does not fit the replica, fails the
 * transaction with -EBADMSG.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_REPLICA_REDO_H
#define RAFTFS_STORE_REPLICA_REDO_H

#include "store/tables/tree.h"

/* `self` as for store_redo(); `keeps_previous` as for store_keep_previous(). */
void redo_record(struct txn *t, const struct buf *record, uint64_t self, bool keeps_previous);

/* For store_reveal(). */
void redo_withheld(struct txn *t, uint64_t ino);

#endif
