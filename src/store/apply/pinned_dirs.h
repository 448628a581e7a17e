/* SPDX-License-Identifier: MIT */
/*
 * pinned_dirs.h - the directories that only MOVE_VOLUME renames, from LEVEL_PINNED_VOLUMES on: the
 * root of each volume that has a credential, and all above it.
 *
 * Clients follow their volume's inode. After `mv web web.old; mv web.new web; rm -r web.old` they
 * would all be empty.
 *
 * The directories above are cached in memory, so that a rename costs one lookup. No ordinary
 * command can move or delete them. So the cache changes only when a credential comes or goes, and
 * at MOVE_VOLUME. It is dropped with the writer's transaction or tree. The next rename that needs
 * it fills it, which visits every volume.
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
    struct map above; /* by inode number */
};

[[nodiscard]] bool pinned_dirs_contain(struct txn *t, const struct inode *inode);

/* After the volume's count of credentials has changed by one. */
void pinned_dirs_note_credential(struct txn *t, uint32_t volume_id, bool is_added);

/* Before a renamed directory's `dotdot` changes. */
void pinned_dirs_note_move(struct txn *t, const struct inode *inode, uint64_t new_parent);

void pinned_dirs_drop(struct pinned_dirs *pinned);

#endif
