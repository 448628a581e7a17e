/* SPDX-License-Identifier: MIT */
/*
 * lock_queue.h - the waiters for a file's locks, in the order in which they are served.
 *
 * A *waiter* is a row of the table `lock_wait`. Its node names it by a ticket; its *place* is the
 * order of arrival. A waiter gets its *turn* once it conflicts with no holder and no waiter ahead.
 * The turn reserves the lock: no other owner gets it. The waiter's node then repeats the command,
 * and takes it. So a waiter costs two commands however long it waits, and one that gives up never
 * holds anything.
 *
 * An owner that holds what others wait for goes ahead of them: behind them it would wait for
 * itself, as when it upgrades a shared lock.
 *
 * Feature level 2. Thread: the one that applies; lock_queue_find_ahead() any.
 */
#ifndef RAFTFS_STORE_LOCKS_LOCK_QUEUE_H
#define RAFTFS_STORE_LOCKS_LOCK_QUEUE_H

#include "store/tables/lock_wait.h"

/* The front of the queue, after only those that have their turn. */
enum { LOCK_QUEUE_FRONT = 0 };

/* The place of a waiter that arrives with the entry being applied. */
uint64_t lock_queue_new_place(struct txn *t, const struct lock_row *wanted);

/*
 * Makes way for a waiter that returns to an earlier place: the waiters behind it that exclude it
 * lose their turns. lock_queue_advance() must follow. False: the place is in use, or was never one.
 */
bool lock_queue_return(struct txn *t, const struct lock_row *wanted, uint64_t place);

/* Finds a waiter that excludes `wanted`, and has its turn or a place before `place`. */
bool lock_queue_find_ahead(struct sql *sql, const struct lock_row *wanted, uint64_t place,
                           struct lock_row *found);

/* Removes the session's waiter with this ticket, and returns it. False: there is none. */
bool lock_queue_take(struct txn *t, uint64_t session, uint64_t ticket, struct lock_waiter *waiter);

/* Removes all waiters of the session. False: there were none. */
bool lock_queue_end_session(struct txn *t, uint64_t session);

/* Gives turns to the waiters for an inode, or for STORE_ANY_INO all; reports them in r->turns. */
void lock_queue_advance(struct txn *t, uint64_t ino, struct store_result *r);

#endif
