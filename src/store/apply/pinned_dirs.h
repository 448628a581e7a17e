/* SPDX-License-Identifier: MIT */
/*
 * pinned_dirs.h - the directories that only MOVE_VOLUME renames, from LEVEL_PINNED_VOLUMES on: the
 * root of each volume that has a credential, and all above it.
 *
 * Clients follow their volume's inode. After `mv web web.old; mv web.new web; rm -r web.old` they
 * would all be empty.
 *
 * The directories above are cached in memory, so that a rename costs one lookup. No ordinary
 * command can move or delete them. So the cache is dropped only when a credential comes or goes, at
 * MOVE_VOLUME, and with the writer's transaction or tree. The next rename that needs it fills it.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_PINNED_DIRS_H
#define RAFTFS_STORE_APPLY_PINNED_DIRS_H

#include "base/map.h"
#include "store/tables/tree.h"

/* All zero is an empty cache. */
struct pinned_dirs {
    bool is_filled;
    struct map above; /* bare links, by inode number */
};

[[nodiscard]] bool pinned_dirs_contain(struct txn *t, const struct inode *inode);

void pinned_dirs_drop(struct pinned_dirs *pinned);

#endif
