/* SPDX-License-Identifier: MIT */
/*
 * lapses.h - a silent node keeps its locks, unless another node may have succeeded it.
 *
 *     running ── LAPSE ──> lapsed ── a successor, END_LEASE, or the session's end ──> ended
 *        ^───────────────────┘ any command of the session
 *
 * The locks of a *lapsed* lease (lock_leases.h) stay in the table, but exclude no other session. A
 * *lock successor* is a session that gets a conflicting lock; or that changes, removes or renames a
 * locked file, or renames a directory above one, as a start script does to get rid of a stale lock.
 *
 * A conflicting grant ends the lease in its own entry. The rest is found by *stamps*: the ctimes of
 * the locked files, and notes (tables/lock.h) of their removal and of renamed directories. LAPSE
 * ends the lease if one is later than the node's last sign of life: the time that the leader gives,
 * or the last use of the lease, which a new leader may not know. Otherwise it notes their sum, and
 * the session's next command ends the lease if that has changed.
 *
 * When stamps go back, those before and after cannot be compared. Each holder's sum then replaces
 * its last use, and LAPSE ends the lease if that has changed.
 *
 * From level 8 on, a successor takes only one file, and stamps are compared for each file
 * (taken_files.h). Otherwise a lease with an ephemeral file does not lapse, but ends.
 *
 * Feature level 7. Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_LOCKS_LAPSES_H
#define RAFTFS_STORE_LOCKS_LAPSES_H

#include "store/tables/lease.h"
#include "store/tables/lock.h"

/* False: it has no lock, or has had a successor since that time. The caller must then end it. */
bool lapses_begin(struct txn *t, uint64_t session, int64_t heard_ns);

/* Before each command: resumes or ends the lapsed lease of its session. */
void lapses_note_command(struct txn *t);

/* The command names its session's running lease, has got a lock under it, or is a BATCH. */
void lapses_note_use(struct txn *t);

/* The next stamp will be earlier than t->stamp. */
void lapses_note_step_back(struct txn *t);

/* Ends a lapsed lease, and notes that in t->succeeded. */
void lapses_end(struct txn *t, uint64_t session);

/* What a successor may do. `wanted` is about to be granted. */
void lapses_note_grant(struct txn *t, const struct lock_row *wanted);
void lapses_note_rename(struct txn *t, uint64_t dir);
bool lapses_note_removal(struct txn *t, const struct store_attr *removed); /* true: it is locked */

#endif
