/* SPDX-License-Identifier: MIT */
/*
 * wal_locks.h - this node decides the locks of SQLite's transactions in WAL mode.
 *
 * An owner with a claim (store/locks/wal_claims.h) gets and releases WAL bytes without a command.
 * Such a lock is *local*: a bit in its owner's entry (wal_sets.h), which ends with that entry.
 *
 *     free ──> local ──> moving ──> in the cluster ──> free
 *                └──> free
 *
 * A byte is granted locally only while no owner of this node may hold or await it in the cluster.
 * Any other request for it goes to the cluster, and first *moves* the local locks of its range
 * there. So the cluster's queue and deadlock detection see all that a waiter waits for. An owner
 * that unlocks the users' byte alone moves its local locks too. SQLite causes no move: it does not
 * wait for locks, and keeps the users' byte until it closes the file.
 *
 * SQLite answers queries from its own cache, so only the lock can reveal that another node has
 * taken the database. A local grant therefore follows a linearizable barrier, after which the mount
 * has heard of every earlier lapse. It follows a probe (held_locks.h) instead if the mount is in
 * doubt, or if a change with an unknown outcome could still land under the new holder's lock.
 *
 * A local unlock follows its holder's deferred changes (release_wait.h), but makes nothing
 * durable.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_WAL_LOCKS_H
#define RAFTFS_FUSE_LOCK_WAL_LOCKS_H

#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_request.h"

/* ---- A local grant ---- */

/* Whether this node can decide l->lock. */
bool wal_locks_are_local(const struct lock_request *l);

/* A gate: waits for a barrier or a probe, and may fail the request. */
bool wal_locks_hold_grant(struct lock_request *l);

/* Records that l->lock is held. No local lock may conflict with it. */
void wal_locks_grant(struct lock_request *l);

/* Finds a local lock that conflicts with l->lock. */
bool wal_locks_find(const struct lock_request *l, struct store_lock *found);

/* ---- A request to the cluster ---- */

/* Whether a byte of l->lock is moving. The file's waiters are resumed when that ends. */
bool wal_locks_are_moving(const struct lock_request *l);

/* True: one local lock of that range moves. The flow resumes with 0 to ask again, or an error. */
bool wal_locks_move(struct lock_request *l);

/* COMMAND_LOCK_CLAIMS if l->lock is one of SQLite's, or 0. */
uint32_t wal_locks_claim_mode(const struct lock_request *l);

/* The cluster has granted l->lock. */
void wal_locks_note_grant(const struct lock_request *l, const struct store_result *result);

/* ---- Unlocking ---- */

/* Whether the unlock is local, and deferred changes may have to precede it (release_wait.h). */
bool wal_locks_unlock_follows_changes(const struct lock_request *l);

/* A gate: waits for a move, and may fail the request. */
bool wal_locks_hold_unlock(struct lock_request *l);

/* ---- Listing ---- */

/* Calls `each` for every local lock. It has no session. */
typedef void wal_lock_fn(void *ctx, uint64_t ino, const struct store_lock *lock);
void wal_locks_each(struct mount *m, wal_lock_fn *each, void *ctx);

#endif
