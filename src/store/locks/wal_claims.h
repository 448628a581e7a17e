/* SPDX-License-Identifier: MIT */
/*
 * wal_claims.h - lets one node decide the locks of SQLite's transactions in WAL mode.
 *
 * SQLite's transactions lock the *WAL bytes* of the -shm file, 120 to 127. Each process that uses
 * the database also holds the *users' byte*, 128, until it closes the file (os_unix.c).
 *
 * A *WAL claim* is a row that excludes all other sessions from the WAL bytes, and no owner of its
 * own session. That node may then grant them without a command (fuse/lock/wal_locks.h).
 *
 * A lock with COMMAND_LOCK_CLAIMS gives its owner a claim, if the owner holds the users' byte of a
 * -shm file (shm_names.h) and no other session holds or awaits a WAL byte. Its result has an output
 * if the owner has a claim. The claim lapses and ends with the owner's lock on the users' byte,
 * whatever becomes of the file's name.
 *
 * Feature level 8. Thread: the one that applies; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_LOCKS_WAL_CLAIMS_H
#define RAFTFS_STORE_LOCKS_WAL_CLAIMS_H

#include "store/locks/wal_bytes.h"
#include "store/tables/lock.h"

/* `granted` has asked for a claim. True: its owner has one. */
bool wal_claims_take(struct txn *t, const struct lock_row *granted);

/* The owner has unlocked this range. */
void wal_claims_note_unlock(struct txn *t, const struct lock_row *range);

/* Whether the owner of `claimant` has a claim that excludes `other`. */
bool wal_claims_exclude(struct sql *sql, const struct lock_row *claimant,
                        const struct lock_row *other);

#endif
