/* SPDX-License-Identifier: MIT */
/*
 * local_locks.h - locks that exclude only the callers of one node from each other.
 *
 * The first release locked so, and a cluster goes on with it until all its members know replicated
 * locks (feature level 1). The rules are those of apply/locks.h, on a table in memory that this
 * node has for itself.
 *
 * Thread: one at a time.
 */
#ifndef RAFTFS_STORE_LOCAL_LOCKS_H
#define RAFTFS_STORE_LOCAL_LOCKS_H

#include <stdbool.h>

#include "store/apply/command.h"
#include "store/store.h"

struct local_locks;

struct local_locks *local_locks_open(void);
void local_locks_close(struct local_locks *locks); /* or NULL */

/* LOCK or UNLOCK: 0 or a negative errno. *fewer: the file has fewer locks now. */
int local_locks_apply(struct local_locks *locks, const struct command *c, bool *fewer);

/* What keeps LOCK from being applied. */
bool local_locks_find(struct local_locks *locks, const struct command *lock,
                      struct store_lock *found);

/*
 * Of what the owner of lock->ino holds, the last range that begins at or before lock->size: makes
 * *lock the LOCK that would take it.
 */
bool local_locks_last(struct local_locks *locks, struct command *lock);

#endif
