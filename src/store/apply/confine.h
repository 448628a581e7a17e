/* SPDX-License-Identifier: MIT */
/*
 * confine.h - keeps a client's commands inside its volume, whatever they say.
 *
 * A command is a client's if its session belongs to a credential. Before its rule runs:
 *
 *     the operation    must be one that clients may send (operations.c), or -EPERM
 *     inode 1          becomes the volume's root, and is 1 again in the result
 *     any other inode  outside the volume becomes 0, so the rule treats it as one that is gone
 *
 * Names cannot lead out: a directory's entries are in its volume, and no name is "..". The caller's
 * IDs and capabilities are trusted, since a credential vouches for its machine.
 *
 * A transaction's steps do not pass here, so what a client must not make is refused by the rules
 * themselves, through the checks below: it must not lay a trap for root on a member.
 *
 * Locks outlive their file, and a number alone does not tell its volume. So a client may lock a
 * file that is gone only if it made it, if its volume has a tombstone for it (tombstones.h), or if
 * a client of its volume holds or awaits a lock on it.
 *
 * Feature level 3. Thread: the one that applies; any, where `sql` is given.
 */
#ifndef RAFTFS_STORE_APPLY_CONFINE_H
#define RAFTFS_STORE_APPLY_CONFINE_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* Of one session: locks, and waits for locks (-ENOLCK); files with a claim or a stream (-ENFILE).
 */
enum { CONFINE_ROWS = 4096 };

/* Beyond this txn_client.visited, a transaction changes no more attributes (-E2BIG). */
enum { CONFINE_VISITS = 50000 };

/*
 * The extended attributes of all inodes that one transaction reaches, or its `mkdirs` make, each
 * with CONFINE_XATTR_ROW_BYTES more (-E2BIG). They are read, totalled, inherited or deleted: under
 * a long default ACL, 20 kB of `mkdirs` would write 80 MB while every other volume waits.
 */
enum { CONFINE_XATTR_BYTES = 4 << 20, CONFINE_XATTR_ROW_BYTES = 32 };

/* Around each command but SESSION. In between, t->client is set if it is a client's. */
void confine_begin(struct txn *t, uint64_t session);
void confine_end(struct txn *t, struct store_result *result);

/* Makes a client's command one for the whole tree: 0, or the negative errno that refuses it. */
int confine_command(struct txn *t, struct command *c);

/* The same for the inode of a lock, alone: 0 or -ESTALE. */
int confine_lock(struct sql *sql, const struct store_volume *volume, struct command *lock);

/* Whether the command is a client's whose session has CONFINE_ROWS locks. */
bool confine_has_most_locks(struct txn *t, const struct command *c);

/* ---- For the rules. Each gives 0 for a member's command, and 0 or -EPERM for a client's. ---- */

/* `mode` with the type: no device, and no set-ID bit except on a directory. */
int confine_check_mode(const struct txn *t, uint32_t mode);

/* A symbolic link's target is relative and has no "..", unless the volume allows any. */
int confine_check_target(struct txn *t, const char *target, size_t bytes);

/* The same for a symbolic link that gets another name, where ".." may lead further up. */
int confine_check_move(struct txn *t, const struct inode *inode);

/* Clears the set-ID bits of a file whose content, owner or ACL a client changes. */
void confine_clear_set_id(const struct txn *t, struct store_attr *attr);

#endif
