/* SPDX-License-Identifier: MIT */
/*
 * events.h - change records (change_set.h) with their paths, for .raft/events.
 *
 * Paths are those of the moment of the change: they cannot be found later, because a directory
 * above may have been renamed by then. A change to a file without a name is no event.
 *
 * The events_add functions append to the entry's events, and do nothing if none are wanted.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_EVENTS_H
#define RAFTFS_STORE_APPLY_EVENTS_H

#include "store/tables/tree.h"

/* The entry may have events, whether or not they are wanted. */
void events_note(struct txn *t);

void events_add(struct txn *t, const struct store_change *change);

/* The node with this incarnation has lost its locks. */
void events_add_session_end(struct txn *t, uint64_t node);

#endif
