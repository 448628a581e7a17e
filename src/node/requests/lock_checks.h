/* SPDX-License-Identifier: MIT */
/*
 * lock_checks.h - barriers for holders of locks, which do not wait for the apply backlog.
 *
 * A holder checks its lock with F_GETLK (fuse/ops/ops_getlk.c), and must stop working if that takes
 * too long. A check begins as an ordinary barrier. If its read index is not applied yet, the leader
 * is asked as well, in a note, for the last entry of its log that could change the result
 * (lock_entries.h). The check passes once either index is applied here.
 *
 * The caller then finds the lease in the store, and it lasts a whole lease from the check's start:
 *
 * - The leader answers only once an entry of its own term is committed. So no END_LEASE of an
 *   earlier term can be committed that its log lacks.
 * - It does not answer while it is about to propose one, and counts the note as contact
 *   (node/duties/lock_lease_expiry.h).
 * - The read index came first, so any later leader starts counting after the check's start.
 *
 * A leader that cannot answer says nothing, and the barrier decides.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REQUESTS_LOCK_CHECKS_H
#define RAFTFS_NODE_REQUESTS_LOCK_CHECKS_H

#include "node/duties/lock_lease_expiry.h"
#include "node/requests/barriers.h"
#include "node/requests/lock_entries.h"

/* All zero except for what lock_checks_init() sets. */
struct lock_checks {
    struct barriers *barriers;
    struct lock_lease_expiry *leases;
    struct store *store;
    struct list pending;
    uint64_t next_token;
    struct lock_entries entries;
};

void lock_checks_init(struct lock_checks *all, struct barriers *barriers,
                      struct lock_lease_expiry *leases, struct store *store);

/* Cancels those that are pending. */
void lock_checks_close(struct lock_checks *all);

/*
 * As barriers_submit() with need_quorum, for barrier->held_lock of this member or credential.
 * Without a held_lock it passes as soon as it has a read index, which is all that the renewal of a
 * client's lease needs.
 */
void lock_checks_submit(struct lock_checks *all, struct backend_barrier *barrier, uint64_t node);
void lock_checks_cancel(struct lock_checks *all, struct backend_barrier *barrier);

/* After barriers_pump(); returns when to call again. */
uint64_t lock_checks_pump(struct lock_checks *all, struct raft_driver *driver, uint64_t now_us);

/* Ignores notes of other kinds. lock_checks_pump() must follow. */
void lock_checks_take_note(struct lock_checks *all, struct raft_driver *driver, raft_id from,
                           const uint8_t *data, size_t bytes);

#endif
