/* SPDX-License-Identifier: MIT */
/*
 * locks.h - locks that exclude across nodes.
 *
 * Locks are rows of the replicated state (lock_table.h), so they are decided where they are
 * applied, are in every snapshot, and outlive any leader. The owner is a session (a boot of a node)
 * and the owner that its kernel names. Those of flock(2) are about a whole file and know nothing of
 * fcntl(2)'s.
 *
 *     LOCK       takes the range, or gives -EAGAIN. With COMMAND_LOCK_WAITS the owner then waits:
 *                its node asks again whenever the file has fewer locks (store_result.unlocked)
 *     UNLOCK     gives it up
 *     END_LEASE  takes all locks away from a session that has been silent, or trusts itself no more
 *                (lock_leases.h)
 *
 * Only waits for ranges are rows, too: -EDEADLK if the wait would be for the waiting owner itself,
 * through whatever others wait for. flock(2) promises no such answer.
 *
 * A file and an owner have a limited number of locks (lock_table.h): -ENOLCK, also to an UNLOCK
 * that would leave two ranges of one.
 */
#ifndef RAFTFS_STORE_APPLY_LOCKS_H
#define RAFTFS_STORE_APPLY_LOCKS_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The rules: see apply.h. */
int locks_lock(struct txn *t, const struct command *c, struct store_result *r);
int locks_unlock(struct txn *t, const struct command *c, struct store_result *r);

/* LOCK without a lease, as for a table that only one node has (local_locks.h). */
int locks_take(struct txn *t, const struct command *c, struct store_result *r);

/* What keeps LOCK from being applied; for queries. */
bool locks_find(struct sql *sql, const struct command *lock, struct store_lock *found);

#endif
