/* SPDX-License-Identifier: MIT */
/*
 * buffering.h - the buffered volumes and their delegations (apply/delegation.h), in memory.
 *
 * The mount asks about them for each request, and the leader in each iteration of its loop, so
 * neither may need SQLite. The answers are at least as new as store_applied_index() was before the
 * call, and never newer than what a query sees after it.
 *
 * Any thread; nothing here waits for the disk.
 */
#ifndef RAFTFS_STORE_BUFFERING_BUFFERING_H
#define RAFTFS_STORE_BUFFERING_BUFFERING_H

#include "base/array.h"
#include "store/types.h"

struct store;

struct store_buffering {
    struct store_volume volume;      /* its totals are current only while `own` is running */
    struct store_delegation running; /* any node's; number 0: there is none */
    struct store_delegation own;     /* this node's, in any state; likewise */
    uint64_t ended;                  /* the highest number of any node's that is ENDED; or 0 */
};

/* Each is one atomic load. The version changes whenever an answer may have. */
uint64_t store_buffering_version(const struct store *store);
bool store_has_buffered_volumes(const struct store *store);
bool store_has_delegations(const struct store *store); /* running ones, or this node's */

/* All zero if the volume is not buffered, and this node has no delegation of it. */
struct store_buffering store_get_buffering(struct store *store, uint32_t volume);

/* The incarnation whose open session has numbered this inode; or 0. Unlike the others, it waits. */
uint64_t store_maker_of(struct store *store, uint64_t ino);

/* Appends a struct store_buffering for each volume that has one of those delegations. */
void store_list_delegations(struct store *store, struct array *out);

#endif
