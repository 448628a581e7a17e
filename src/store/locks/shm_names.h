/* SPDX-License-Identifier: MIT */
/*
 * shm_names.h - files that processes map to share memory, which does not span hosts.
 *
 * A SQLite database in WAL mode has an index of its log in such a file, DATABASE-shm, and each user
 * of the database has locked a byte of it. So two rules make the database one node's at a time:
 *
 *     on a file named *-shm   the locks of two sessions always conflict, shared ones too: no node
 *                             works with an index that another one changes unseen
 *     on its database         no session gets a lock while another one holds some on the -shm file:
 *                             SQLite asks for this one first, and answers SQLITE_BUSY
 *
 * The first rule alone keeps the data whole, but SQLite takes that conflict for the start of
 * another process: it tries again for ten seconds and then fails with SQLITE_PROTOCOL (wal.c,
 * walTryBeginRead() and WAL_RETRY).
 *
 * LMDB keeps its mutexes and its newest transaction id in lock.mdb, or DATABASE-lock, and each user
 * has a shared lock on the first byte alone. From feature level 2 on such locks of two sessions
 * conflict, too. The second node is refused, and does not wait: only a process that gets the byte
 * exclusively initializes the file, so after a wait it would trust what a dead node left there.
 *
 * Berkeley DB keeps its cache and its locks in the files __db.NNN, and locks none of them. So from
 * LEVEL_BERKELEY_DB on they follow LMDB's rule, and a mount takes that lock for each open with
 * O_RDWR (fuse/ops/lock_call.h). DB_RECOVER removes the files and makes new ones, so no other
 * session may take such a name from a file that is in use.
 */
#ifndef RAFTFS_STORE_APPLY_SHM_NAMES_H
#define RAFTFS_STORE_APPLY_SHM_NAMES_H

#include "store/tables/lock.h"

/* Call when the inode gains or loses this name. */
void shm_names_note(struct txn *t, uint64_t parent, struct name name, uint64_t ino, bool added);

/* The feature level has risen from `before`: notes the names that count from now on. */
void shm_names_note_all(struct txn *t, uint32_t before);

/* Whether it is a -shm file. */
bool shm_names_has(struct sql *sql, uint64_t ino);

/* Whether `wanted` conflicts with all overlapping locks of other sessions. */
bool shm_names_guards(struct sql *sql, const struct lock_row *wanted);

/* Whether `wanted` is LMDB's, and another session uses the database. */
bool shm_names_refuses(struct sql *sql, const struct lock_row *wanted);

/* Whether the command's session must not unlink, rename or replace this name of the inode. */
[[nodiscard]] bool shm_names_is_busy(struct txn *t, struct name name, uint64_t ino);

#endif
