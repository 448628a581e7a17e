/* SPDX-License-Identifier: MIT */
/*
 * taken_files.h - a successor (lapses.h) costs a silent node the locks of one file, not its lease.
 *
 * *Taking* a file ends the session's locks on it, and raises the number of its lease by one. A note
 * says which file has ended the old number. So every command that names the old number is refused,
 * and no change in flight lands before its node has judged it. The refusal has that file in its
 * `offset`, or 0 if the whole lease has ended. A lease probe, which is an UNLOCK of no file, also
 * gets the files of all later numbers as its output, as 64-bit numbers. The notes end with a probe
 * that names the current number.
 *
 * A mount of 0.7.0 forgets all its locks at any refusal. Stored logs have such clients' locks. So
 * a client loses single files only while its last lock or probe had COMMAND_LOCK_BY_FILE.
 *
 * Feature level 8. Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_LOCKS_TAKEN_FILES_H
#define RAFTFS_STORE_LOCKS_TAKEN_FILES_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* Whether a successor of this session takes a single file. */
bool taken_files_are_used(struct txn *t, uint64_t session);

void taken_files_take(struct txn *t, uint64_t session, uint64_t ino);

/* The file whose loss has ended that number; 0: there is none. */
uint64_t taken_files_find(struct txn *t, uint64_t session, uint64_t number);

/* Before a command's lease is checked. */
void taken_files_note_command(struct txn *t, const struct command *c);

/* The command names a number that has ended. Fills the result, and returns -EOWNERDEAD. */
int taken_files_refuse(struct txn *t, const struct command *c, struct store_result *r);

#endif
