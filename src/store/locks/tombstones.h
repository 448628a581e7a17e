/* SPDX-License-Identifier: MIT */
/*
 * tombstones.h - which volume a deleted file was in, so that its clients can still lock it.
 *
 * A program opens a lock file, another deletes it, and the first then calls flock(2). That must
 * succeed, but a client may lock nothing outside its volume, and the inode is gone. So a volume
 * that has credentials remembers its last TOMBSTONES deleted inodes.
 *
 * From level 8 on, a file that is locked when it is deleted gets one in any volume, and outside
 * volumes, which is volume 0. So an ephemeral file of another volume does not take it (lapses.h).
 * A file that a member locks only afterwards gets one then, in the volume that the lock names.
 *
 * They are rows of the table `lock`, of the kind LOCK_TOMBSTONE. `session` stands for the volume,
 * and is no session's number; `owner` counts the volume's deletions.
 *
 * Feature level 3. Thread: the one that applies; any, where `sql` is given.
 */
#ifndef RAFTFS_STORE_LOCKS_TOMBSTONES_H
#define RAFTFS_STORE_LOCKS_TOMBSTONES_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

enum { TOMBSTONES = 4096 };

/* The inode is about to be deleted. */
void tombstones_add(struct txn *t, const struct inode *inode, bool is_locked);

/* The lock was granted, and its inode is not in the tree. */
void tombstones_note_lock(struct txn *t, const struct command *lock);

bool tombstones_find(struct sql *sql, uint32_t volume, uint64_t ino);

/* False: the inode has no tombstone. */
bool tombstones_get_volume(struct sql *sql, uint64_t ino, uint32_t *volume);

/* The volume is removed. */
void tombstones_clear(struct txn *t, uint32_t volume);

#endif
