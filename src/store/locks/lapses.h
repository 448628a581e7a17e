/* SPDX-License-Identifier: MIT */
/*
 * lapses.h - a silent node keeps its locks, unless another node may have succeeded it.
 *
 *     running ── LAPSE ──> lapsed ── a successor, END_LEASE, or the session's end ──> ended
 *        ^───────────────────┘ any command of the session
 *
 * The locks of a *lapsed* lease (lock_leases.h) stay in the table, but exclude no other session. A
 * *successor* is a session that gets a conflicting lock; or that changes, removes or renames a
 * locked file, or renames a directory above one, as a start script does to get rid of a stale lock.
 * The lease ends in the successor's own entry.
 *
 * A lapsed lease has a LOCK_LAPSED row for the root, and for each other directory above its files.
 *
 * A successor may also act before the lapse, while the node is silent already. LAPSE has the time
 * at which the silence began, and finds that by the ctimes. A removed file has none, so a
 * LOCK_REMOVAL row says when another session last removed one of this session's locked files.
 *
 * While no lease has lapsed, only such a removal costs a query (struct lapse_hints).
 *
 * Feature level 7. Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_LOCKS_LAPSES_H
#define RAFTFS_STORE_LOCKS_LAPSES_H

#include "store/tables/lease.h"
#include "store/tables/lock.h"

/* False: it has no lock, or has had a successor since that time. The caller must then end it. */
bool lapses_begin(struct txn *t, const struct lease_row *lease, int64_t silent_since_ns);

/* Before each command: resumes the lease of its session. */
void lapses_note_command(struct txn *t);

/* Ends a lapsed lease, and notes that in t->succeeded. */
void lapses_end(struct txn *t, uint64_t session);

/* What the entry does, each of which may end lapsed leases. `wanted` is about to be granted. */
void lapses_note_grant(struct txn *t, const struct lock_row *wanted);
void lapses_note_change(struct txn *t, uint64_t ino);
void lapses_note_rename(struct txn *t, uint64_t dir);
void lapses_note_removal(struct txn *t, uint64_t ino);

#endif
