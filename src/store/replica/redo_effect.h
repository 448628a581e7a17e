/* SPDX-License-Identifier: MIT */
/*
 * redo_effect.h - makes on a replica the call that an effect (effects.h) stands for.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_REPLICA_REDO_EFFECT_H
#define RAFTFS_STORE_REPLICA_REDO_EFFECT_H

#include "store/tables/volume_record.h"

/* One record's. */
struct redo {
    struct txn *t;
    uint32_t volume;
    uint64_t self;        /* as for store_redo() */
    struct inode written; /* whose content has changed, but not yet its row; or ino 0 */
};

/* False: it does not fit the replica. */
bool redo_effect(struct redo *p, const struct effect *e);

#endif
