/* SPDX-License-Identifier: MIT */
/*
 * lock_wait.h - the table `lock_wait`: the waiters for each file's locks (locks/lock_queue.h).
 *
 * A *class* is the waiters that want the same range of one file in the same mode.
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_LOCK_WAIT_H
#define RAFTFS_STORE_TABLES_LOCK_WAIT_H

#include "store/tables/lock.h"

struct lock_waiter {
    struct lock_row wanted;
    uint64_t waiting; /* 0: it has its turn */
    uint64_t place;
    uint64_t ticket;
};

/* Both move the fingerprint. */
void lock_wait_add(struct txn *t, const struct lock_waiter *w);
void lock_wait_remove(struct txn *t, const struct lock_waiter *w);

/* Finds one of the session's waiters whose ticket is in the range. */
bool lock_wait_find(struct sql *sql, uint64_t session, uint64_t least, uint64_t most,
                    struct lock_waiter *w);

/* Whether a waiter has this place in the queue of `wanted`. */
bool lock_wait_has_place(struct sql *sql, const struct lock_row *wanted, uint64_t place);

/* Whether the session has at least `count` waiters. */
bool lock_wait_session_has(struct sql *sql, uint64_t session, uint64_t count);

/* The next inode after `ino` that has waiters; 0: there is none. */
uint64_t lock_wait_next_inode(struct sql *sql, uint64_t ino);

/* ---- Statements that give rows to lock_wait_next(); then comes sql_done() ---- */

bool lock_wait_next(struct sql *sql, sqlite3_stmt *s, struct lock_waiter *w);

/* A queue: those that have their turn, then the others by place. */
sqlite3_stmt *lock_wait_list(struct sql *sql, uint64_t ino, uint64_t kind);
sqlite3_stmt *lock_wait_list_all(struct sql *sql); /* every queue so */

/* A queue class by class, from that of `l` on. */
sqlite3_stmt *lock_wait_list_from_class(struct sql *sql, const struct lock_row *l);

/* Those in the class of `l` that wait behind `place`: all in order, or those of one owner. */
sqlite3_stmt *lock_wait_list_in_class(struct sql *sql, const struct lock_row *l, uint64_t place);
sqlite3_stmt *lock_wait_list_of_owner(struct sql *sql, const struct lock_row *l, uint64_t place,
                                      const struct lock_row *owner);

#endif
