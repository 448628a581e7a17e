/* SPDX-License-Identifier: MIT */
/*
 * last_walk.h - remembers one value from each walker's last path walk (see
 * permission_revocation.h).
 *
 * A *walker* is a thread ID, or another number above those; 0 means none. No request says that a
 * thread has exited, so the table has a fixed size. It is set-associative, and a full set evicts
 * its oldest record. A thread's is then *spilled*, and kept for WALK_SPILLED_US more: thousands of
 * threads may be in the midst of a walk. A table that is all zero is empty.
 */
#ifndef RAFTFS_FUSE_LAST_WALK_H
#define RAFTFS_FUSE_LAST_WALK_H

#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

enum { WALK_SETS = 1021, WALK_WAYS = 8, WALK_SPILLED_US = 10 * 1000 * 1000 };

struct walk_record {
    uint64_t walker;
    uint64_t value;
};

struct walk {
    struct walk_record sets[WALK_SETS][WALK_WAYS]; /* each newest first, without gaps */
    struct map spilled;                            /* by walker; made at its first use */
    struct list by_age;                            /* the same, oldest first */
};

/* Empties the table, and frees what it has allocated. */
void last_walk_clear(struct walk *walk);

void last_walk_note(struct walk *walk, uint64_t walker, uint64_t value);

/* The walker's value, or 0. */
uint64_t last_walk_peek(const struct walk *walk, uint64_t walker);

/* Removes and returns the walker's value, or 0. */
uint64_t last_walk_take(struct walk *walk, uint64_t walker);

#endif
