/* SPDX-License-Identifier: MIT */
/*
 * walk.h - remembers one value from each walker's last path walk (see revocation.h).
 *
 * A *walker* is a thread ID, or another number above those; 0 means none. No request says that a
 * thread has exited, so the table has a fixed size. It is set-associative, and a full set evicts
 * its oldest record.
 */
#ifndef RAFTFS_FUSE_WALK_H
#define RAFTFS_FUSE_WALK_H

#include <stdint.h>

enum { WALK_SETS = 127, WALK_WAYS = 8 };

struct walk_record {
    uint64_t walker;
    uint64_t value;
};

struct walk {
    struct walk_record sets[WALK_SETS][WALK_WAYS]; /* each newest first, without gaps */
};

void walk_note(struct walk *walk, uint64_t walker, uint64_t value);

/* Removes and returns the walker's value, or 0. */
uint64_t walk_take(struct walk *walk, uint64_t walker);

#endif
