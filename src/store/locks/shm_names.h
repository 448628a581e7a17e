/* SPDX-License-Identifier: MIT */
/*
 * shm_names.h - files that processes map to share memory, which does not span hosts.
 *
 * A SQLite database in WAL mode has an index of its log in such a file, DATABASE-shm, and whoever
 * uses the database has locked a byte of it. So two rules make the database one node's at a time:
 *
 *     on a file named *-shm   the locks of two sessions always conflict, shared ones too: no node
 *                             works with an index that another one changes unseen
 *     on its database         no session gets a lock while another one holds some on the -shm file:
 *                             SQLite asks for this one first, and answers SQLITE_BUSY
 *
 * The first rule alone keeps the data whole, but SQLite takes that conflict for the start of
 * another process: it tries again for ten seconds and then fails with SQLITE_PROTOCOL (wal.c,
 * walTryBeginRead() and WAL_RETRY).
 */
#ifndef RAFTFS_STORE_APPLY_SHM_NAMES_H
#define RAFTFS_STORE_APPLY_SHM_NAMES_H

#include "store/locks/lock_table.h"

/* The inode has this name from now on, or has lost it. At feature level 1. */
void shm_names_note(struct txn *t, uint64_t parent, struct name name, uint64_t ino, bool added);

/* Notes the names that were there before level 1. */
void shm_names_note_all(struct txn *t);

bool shm_names_has(struct sql *sql, uint64_t ino);

/* A lock on a -shm file that keeps `wanted` from being given on its database. */
bool shm_names_find_user(struct sql *sql, const struct lock_row *wanted, struct lock_row *held);

#endif
