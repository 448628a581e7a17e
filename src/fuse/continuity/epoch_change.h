/* SPDX-License-Identifier: MIT */
/*
 * epoch_change.h - epoch_change_run(): replaces the tree between two epochs (epoch.h).
 *
 * The mount keys its state by inode number, so that is *drained* first: waiting requests end, open
 * files are closed as if by RELEASE, and orphans are freed. The caller, which waits meanwhile, then
 * replaces the tree. From the drain until the next epoch, the mount counts as running, and requests
 * for the tree are held. They are admitted afterwards.
 *
 * A directory that the kernel knows is carried into the next epoch if it has the same number, name,
 * mode, owner and ACL in both trees, and the same holds for all directories above it. A process
 * in the old one could then have reached the new one by the same path. So working directories and
 * bind mounts go on.
 *
 * Thread: the loop's, except epoch_change_run().
 */
#ifndef RAFTFS_FUSE_EPOCH_CHANGE_H
#define RAFTFS_FUSE_EPOCH_CHANGE_H

#include <stdatomic.h>

struct fuse_in_header;
struct mount;

/* Whether a request must not run while the epoch changes. Those that lead to .status may. */
bool epoch_change_concerns_tree(const struct fuse_in_header *in);

/* Whether it has to wait for the next epoch (held_requests.h). */
bool epoch_change_holds(const struct mount *m, const struct fuse_in_header *in);

/* For one that need not: replaces its kernel IDs with nodeids. False: it was answered instead. */
bool epoch_change_admit(struct mount *m, struct fuse_in_header *in);

/* For mount_renumber() of mount.h. */
int epoch_change_run(struct mount *m, const atomic_bool *cancel, int (*replace)(void *ctx),
                     void *ctx);

#endif
