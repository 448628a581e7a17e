/* SPDX-License-Identifier: MIT */
/*
 * lease.h - the table `lease`: under which number a session holds its locks (locks/lock_leases.h).
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_LEASE_H
#define RAFTFS_STORE_TABLES_LEASE_H

#include "store/tables/tree.h"

struct lease_row {
    uint64_t session;
    uint64_t node;
    uint64_t number; /* 0: the session has never held anything */
};

struct lease_row lease_table_get(struct txn *t, uint64_t session);

/* Both move the fingerprint. */
void lease_table_put(struct txn *t, const struct lease_row *before, const struct lease_row *after);
void lease_table_remove(struct txn *t, const struct lease_row *l);

/*
 * A statement that gives node, session and number of each lease with a lock, a waiter,
 * a stream or an ephemeral file.
 */
sqlite3_stmt *lease_table_list_holders(struct sql *sql);

/* One that gives the inode of each lock. */
sqlite3_stmt *lease_table_list_locked(struct sql *sql);

/* The node's next session after this one whose lease is no holder; 0: there is none. */
uint64_t lease_table_next_unused(struct sql *sql, uint64_t node, uint64_t session);

/* Whether a client of the volume has a row for the inode in `lock` or `lock_wait`. */
bool lease_table_volume_locks(struct sql *sql, uint32_t volume, uint64_t ino);

#endif
