/* SPDX-License-Identifier: MIT */
/*
 * tmpfile.h - unnamed files, as created by open(2) with O_TMPFILE.
 *
 * Such a file has an ordinary inode, so that link(2) can give it a name: it then appears complete,
 * atomically and on all nodes. Until then it belongs to the session that created it, which is the
 * upper half of its inode number. Its node discards it at the last close; if the node cannot, the
 * end of the session does.
 *
 * So that a session's files can be found, each has an entry in the nonexistent directory 0. The
 * entry's name is the inode number, big-endian, so those of one session are adjacent.
 */
#ifndef RAFTFS_STORE_APPLY_TMPFILE_H
#define RAFTFS_STORE_APPLY_TMPFILE_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The rules of TMPFILE and DISCARD. */
int tmpfile_create(struct txn *t, const struct command *c, struct store_result *r);
int tmpfile_discard(struct txn *t, const struct command *c, struct store_result *r);

/* The file is about to get its first name, or to be deleted. */
void tmpfile_end(struct txn *t, const struct inode *inode);

/* Deletes the files of a session that ends. */
void tmpfile_end_all(struct txn *t, uint64_t session);

/* Whether it is an unnamed O_TMPFILE. nlink is also 0 for a file removed during a rewrite. */
bool tmpfile_exists(struct txn *t, uint64_t ino);

#endif
