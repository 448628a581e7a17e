/* SPDX-License-Identifier: MIT */
/*
 * wal_sets.h - which WAL bytes an owner holds locally, and which in the cluster (wal_locks.h).
 *
 * A *set* has a bit for each WAL byte. The owner's entry stores the sets (lock_owner.h). Whatever
 * it holds and is not local is in the cluster.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_WAL_SETS_H
#define RAFTFS_FUSE_LOCK_WAL_SETS_H

#include "fuse/lock/lock_owner.h"
#include "store/locks/wal_bytes.h"
#include "store/types.h"

uint8_t wal_set_of_byte(uint64_t byte);
uint8_t wal_set_of_lock(const struct command *lock); /* empty for flock(2) */
uint64_t wal_set_first_byte(uint8_t bits);

/* Whether the lock has WAL bytes, and no others. */
bool wal_set_is_all_of(const struct command *lock);

uint8_t wal_set_local(const struct lock_owner *o);
uint8_t wal_set_in_cluster(const struct lock_owner *o); /* that it may hold or await there */

/* The local lock that has this byte, with its neighbours of the same mode. It has no session. */
struct store_lock wal_sets_describe(const struct lock_owner *o, uint64_t byte);

/* Before the owner counts a request to the cluster: from now on its bytes are asked for. */
void wal_sets_expect(struct lock_owner *o, const struct command *lock);

void wal_sets_clear_local(struct lock_owner *o, uint8_t bits);

/* Whether the unlock needs no command. */
bool wal_sets_unlock_is_local(const struct lock_owner *o, const struct command *unlock);

/* Ends the owner's local locks in the range, and its claim with the users' byte. */
void wal_sets_release(struct mount *m, struct lock_owner *o, const struct command *unlock);

/* The owner is about to give up all its locks of the file. */
void wal_sets_note_close(const struct inode *inode, const struct lock_owner *o);

#endif
