/* SPDX-License-Identifier: MIT */
/*
 * locks.h - locks that exclude across nodes.
 *
 * Locks are rows of the replicated state (tables/lock.h), so they are decided where they are
 * applied, are in every snapshot, and outlive any leader. The owner is a session (a boot of a node)
 * and the owner that its kernel names. Those of flock(2) are about a whole file and know nothing of
 * fcntl(2)'s.
 *
 *     LOCK         takes the range, or gives -EAGAIN
 *     AWAIT_LOCK   takes it, or gives LOCKS_QUEUED and a place in the queue (lock_queue.h)
 *     CANCEL_WAIT  leaves the queue
 *     RESUME_WAIT  AWAIT_LOCK by a waiter that a signal has made leave: it returns to its place
 *     UNLOCK       releases the range
 *     END_LEASE    ends all locks and waits of a session (lock_leases.h)
 *     LAPSE        ends the waits of a silent one, and lets others take its locks (lapses.h)
 *
 * Below feature level 2 there is no queue. A waiter sends LOCK with COMMAND_LOCK_WAITS, and repeats
 * it whenever the file has fewer locks (store_result.unlocked).
 *
 * A wait for a range gives -EDEADLK if the owner would wait for itself (conflicts.h). flock(2)
 * promises no such answer.
 *
 * A file and an owner have a limited number of locks (tables/lock.h): -ENOLCK, also to an UNLOCK
 * that would leave two ranges of one.
 */
#ifndef RAFTFS_STORE_APPLY_LOCKS_H
#define RAFTFS_STORE_APPLY_LOCKS_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The rules: see apply.h. */
int locks_lock(struct txn *t, const struct command *c, struct store_result *r);
int locks_unlock(struct txn *t, const struct command *c, struct store_result *r);
int locks_await(struct txn *t, const struct command *c, struct store_result *r);
int locks_cancel_wait(struct txn *t, const struct command *c, struct store_result *r);

/* LOCK without a lease, as for a table that only one node has (local_locks.h). */
int locks_take(struct txn *t, const struct command *c, struct store_result *r);

/* Finds the lock that blocks this LOCK; for queries. */
bool locks_find(struct sql *sql, const struct command *lock, struct store_lock *found);

#endif
