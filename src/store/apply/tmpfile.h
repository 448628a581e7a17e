/* SPDX-License-Identifier: MIT */
/*
 * tmpfile.h - files that have no name, as open(2) makes them with O_TMPFILE.
 *
 * Such a file has an inode like any other, so that a link can give it a name: it appears there
 * whole, at once and on all nodes. Until then it belongs to the session that made it, which is the
 * upper half of its number, and lives for as long as that node has it open: the node discards it
 * when the last descriptor is closed, and the end of the session does if the node cannot.
 *
 * To be found by that, it has an entry in a directory that does not exist, number 0: the entry's
 * name is the file's number, big-endian, so those of a session stand together.
 */
#ifndef RAFTFS_STORE_APPLY_TMPFILE_H
#define RAFTFS_STORE_APPLY_TMPFILE_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The rules of TMPFILE and DISCARD. */
int tmpfile_create(struct txn *t, const struct command *c, struct store_result *r);
int tmpfile_discard(struct txn *t, const struct command *c, struct store_result *r);

/* The file is about to get its first name, or to go. */
void tmpfile_end(struct txn *t, const struct inode *inode);

/* The session ends, and its files with it. */
void tmpfile_end_all(struct txn *t, uint64_t session);

/* Whether it is such a file. One that was removed during a rewrite has no name either. */
bool tmpfile_exists(struct txn *t, uint64_t ino);

#endif
