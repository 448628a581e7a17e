/* SPDX-License-Identifier: MIT */
/*
 * coalesced_changes.h - a set of inodes, each with one change that stands for any number of others.
 *
 * It holds what cannot be replayed one by one, because a queue has overflowed or the changes came
 * with a snapshot. The strongest kind wins, which makes a watcher look at the file:
 *
 *     ATTRIB < WRITE < LINK < UNLINK (the inode is gone)
 *
 * No lock of its own.
 */
#ifndef RAFTFS_FUSE_INOTIFY_COALESCED_CHANGES_H
#define RAFTFS_FUSE_INOTIFY_COALESCED_CHANGES_H

#include "base/map.h"
#include "store/store.h"

struct coalesced {
    struct map inodes;
};

void coalesced_changes_init(struct coalesced *set);
void coalesced_changes_free(struct coalesced *set);

void coalesced_changes_add(struct coalesced *set, uint64_t ino, enum store_change_kind kind);
void coalesced_changes_remove(struct coalesced *set, uint64_t ino); /* if it is there */
bool coalesced_changes_has(const struct coalesced *set, uint64_t ino);

/* Removes any one, and returns it as a change with only `ino` and `kind`. False: it is empty. */
bool coalesced_changes_take(struct coalesced *set, struct store_change *change);

#endif
