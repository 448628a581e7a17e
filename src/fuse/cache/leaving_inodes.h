/* SPDX-License-Identifier: MIT */
/*
 * leaving_inodes.h - the inodes that are leaving the tree without being kept for the kernel
 * (file/kept.h).
 *
 * That is decided before the removal is visible, and a query may still find such an inode. If the
 * kernel were given it, a program could open the file and then fail to read it. The set is exact,
 * since one batch may remove any number of inodes.
 *
 * An inode stays for LEAVING_US, and beyond that while the batch or snapshot that removes it may be
 * running. So one that keeps failing holds up no reader of the replica: its next try decides again.
 * A LOOKUP that waits for a stalled disk has the deadline of any parked request.
 *
 * No lock of its own.
 */
#ifndef RAFTFS_FUSE_CACHE_LEAVING_INODES_H
#define RAFTFS_FUSE_CACHE_LEAVING_INODES_H

#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

struct store;

enum { LEAVING_US = 3 * 1000 * 1000 };

struct leaving_inodes {
    struct map inodes;  /* by number */
    struct list by_age; /* the same, oldest first */
    uint64_t index;     /* that was applied when the last one was added */
};

void leaving_inodes_init(struct leaving_inodes *leaving);
void leaving_inodes_close(struct leaving_inodes *leaving);

/* If it is there already, it keeps its time: a batch that fails is tried again and again. */
void leaving_inodes_add(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                        uint64_t now_us);

bool leaving_inodes_has(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                        uint64_t now_us);

#endif
