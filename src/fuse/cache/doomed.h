/* SPDX-License-Identifier: MIT */
/*
 * doomed.h - the inodes that are leaving the tree without being kept for the kernel (file/kept.h).
 *
 * That is decided before the removal is visible, and a query may still find such an inode. If the
 * kernel were given it, a program could open the file and then fail to read it. The set is exact,
 * since one batch may remove any number of inodes.
 *
 * An inode stays for DOOMED_US. A removal that takes longer to become visible has failed, or is a
 * snapshot's, and must not hold up readers of the replica.
 *
 * No lock of its own.
 */
#ifndef RAFTFS_FUSE_DOOMED_H
#define RAFTFS_FUSE_DOOMED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

enum { DOOMED_US = 3 * 1000 * 1000 };

struct doomed {
    struct map inodes;  /* by number */
    struct list by_age; /* the same, oldest first */
};

void doomed_init(struct doomed *doomed);
void doomed_close(struct doomed *doomed);

/* If it is there already, it keeps its time: a batch that fails is tried again and again. */
void doomed_add(struct doomed *doomed, uint64_t ino, uint64_t now_us);

bool doomed_has(struct doomed *doomed, uint64_t ino, uint64_t now_us);

#endif
