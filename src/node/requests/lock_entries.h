/* SPDX-License-Identifier: MIT */
/*
 * lock_entries.h - the last entries of this node's log that can change the result of a lock check.
 *
 * A leader answers lock checks from this (lock_checks.h), since its store may be far behind its
 * log. Every member notes each entry as it is appended, committed or not:
 *
 *     END_LEASE              by the session whose lease it ends
 *     SESSION                by the node, whose earlier session it ends
 *     a lock on a range      by the file, since F_GETLK would report it
 *
 * An answer may be too high, which only delays a check, but never too low. So keys share the slots
 * of a fixed table, truncated entries stay in it, and any entry that was not seen counts for all.
 *
 * Pure. Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REQUESTS_LOCK_ENTRIES_H
#define RAFTFS_NODE_REQUESTS_LOCK_ENTRIES_H

#include <stdint.h>

#include "store/apply/command.h"

enum { LOCK_ENTRIES_SLOTS = 4093 }; /* a prime: inode numbers differ in both halves */

/* Whose lock is checked, and on which file. */
struct checked_lock {
    uint64_t node; /* a member's incarnation, or a client's credential */
    uint64_t session;
    uint64_t ino;
};

/* All zero at first. */
struct lock_entries {
    uint64_t seen_index;   /* the highest that was noted */
    uint64_t unseen_index; /* the highest that was not: from before this start, or a snapshot's */
    uint64_t by_node[LOCK_ENTRIES_SLOTS];
    uint64_t by_session[LOCK_ENTRIES_SLOTS];
    uint64_t by_ino[LOCK_ENTRIES_SLOTS];
};

/* An entry was appended. `command` is NULL if it is none. */
void lock_entries_note(struct lock_entries *all, uint64_t index, const struct command *command);

/* What the entries up to this index do is unknown. */
void lock_entries_note_unseen(struct lock_entries *all, uint64_t index);

/* No entry after the one returned ends that lease or locks a range of that file. */
uint64_t lock_entries_last(const struct lock_entries *all, const struct checked_lock *lock);

#endif
