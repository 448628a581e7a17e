/* SPDX-License-Identifier: MIT */
/*
 * lock_leases.h - how long a node's locks stand, and files that go with it (expiry.h): until it has
 * been silent for too long.
 *
 * A session's locks stand under a lease, which is a number. It ends with END_LEASE, while the
 * session and its exactly-once results go on. A change names the lease under which it arrived at
 * its node, and does nothing if that has ended: -EOWNERDEAD. So what a node sends that has lost its
 * locks overwrites nothing of their new holder.
 */
#ifndef RAFTFS_STORE_APPLY_LOCK_LEASES_H
#define RAFTFS_STORE_APPLY_LOCK_LEASES_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The lease under which the session's locks stand; its first one begins now. */
uint64_t lock_leases_begin(struct txn *t, uint64_t session);

/* Whether it is the session's still. */
bool lock_leases_run(struct txn *t, uint64_t session, uint64_t lease);

/* Whether the lease that the change names is the session's still, or it names none. */
bool lock_leases_allow(struct txn *t, const struct command *c);

/* END_LEASE, a rule as in apply.h: all that a session holds goes, if it holds anything. */
int lock_leases_end(struct txn *t, const struct command *c, struct store_result *r);

/* The session ends, and all that it holds goes. */
void lock_leases_end_session(struct txn *t, uint64_t session);

/* The sum of the hashes of all leases (scrub.h). */
uint64_t lock_leases_scrub(struct sql *sql);

#endif
