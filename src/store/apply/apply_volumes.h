/* SPDX-License-Identifier: MIT */
/*
 * apply_volumes.h - the rules for volumes (tables/volumes.h) and their credentials, and the
 * checks by which the other rules keep a volume closed.
 *
 * Each command names the volume's root as `ino`. `size` is the quota of bytes and `offset` that of
 * files, `mode` is command_symlinks | command_cached; 0 means the default, or no change. Who may
 * send them is for the sender's node to check, as with other admin requests.
 *
 * Feature level 3. Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_APPLY_VOLUMES_H
#define RAFTFS_STORE_APPLY_APPLY_VOLUMES_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/*
 * Makes a directory a volume, with all that is in it. Besides -ESTALE and -ENOTDIR:
 *
 *     -EINVAL   it is the root of the tree, or a quota is too high
 *     -EEXIST   it is a volume, or in one
 *     -EXDEV    r->attr is a volume below it
 *     -EMLINK   r->attr has a hard link outside it
 *     -EPERM    r->attr has a reserved name
 *     -E2BIG    it has more than STORE_VOLUME_FIRST_FILES
 *     -EDQUOT   it has r->offset bytes, more than the quota
 *     -ENFILE   it has r->offset files, likewise
 *     -ENOSPC   there are STORE_MAX_VOLUMES
 */
int apply_create_volume(struct txn *t, const struct command *c, struct store_result *r);

/* -ENOENT: the inode is no volume's root. A quota may be set below what is in use. */
int apply_set_volume(struct txn *t, const struct command *c, struct store_result *r);

/* Likewise; -EBUSY: credentials name it. */
int apply_remove_volume(struct txn *t, const struct command *c, struct store_result *r);

/* Feature level 9. RENAME, with its fields, but also of a pinned directory (pinned_dirs.h). */
int apply_move_volume(struct txn *t, const struct command *c, struct store_result *r);

/*
 * `name` is the credential's, `data` its secret, and `mode` 1 if it may write. -ENOENT as above;
 * -EEXIST: the name is taken; -EKEYREJECTED: the secret is; -ENOSPC: there are too many.
 */
int apply_add_credential(struct txn *t, const struct command *c, struct store_result *r);

/* Revokes the credential `name`, and ends its session as that of a removed member. -ENOENT. */
int apply_remove_credential(struct txn *t, const struct command *c, struct store_result *r);

/* 0, or -EXDEV if the two are not in the same volume, or both in none. */
int apply_check_same_volume(struct txn *t, const struct inode *a, const struct inode *b);

/* 0, or -EPERM: a volume's root reserves the names of a mount's special files. */
int apply_check_unreserved(struct txn *t, const struct inode *dir, struct name name);

#endif
