/* SPDX-License-Identifier: MIT */
/*
 * path_walk.h - from a path to a dentry.
 *
 * Each directory on the way is checked for the right to search it. A name that the kernel has is
 * revalidated without a lock; any other is looked up under its directory's shared lock. After
 * ESTALE, Linux walks once more, and then trusts no timeout.
 *
 * All functions give 0 or a negative errno.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_PATH_WALK_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_PATH_WALK_H

#include "kernel/dentries.h"

enum {
    WALK_FOLLOW = 1 << 0, /* a symbolic link at the end */
    WALK_AGAIN = 1 << 1,  /* after ESTALE */
};

/* A walk that stands before the last name of its path. */
struct path_walk {
    struct dentry *directory;
    char name[KERNEL_NAME_BYTES]; /* may be "." or ".." */
    bool must_ask;
    int links; /* that it has followed */
};

/* One attempt. It must be ended, also after an error. */
int path_walk_begin(struct task *t, struct path_walk *walk, const char *path, int flags);
void path_walk_end(struct path_walk *walk);

/* The same with the second attempt, for a call that changes the last name. */
int path_walk_to_parent(struct task *t, struct path_walk *walk, const char *path, int flags);

/* False for "." and "..". */
bool path_walk_has_plain_name(const struct path_walk *walk);

/* Returns a reference to the last name, which may be a symbolic link. */
int path_walk_step(struct task *t, const struct path_walk *walk, struct dentry **out);

/* Goes on to the last name of the link's target. */
int path_walk_follow(struct task *t, struct path_walk *walk, struct kernel_inode *link);

/* Sets the link's `target`. */
int path_walk_read_link(struct task *t, struct kernel_inode *link);

/* Returns a reference to what the whole path names. */
int path_walk_resolve(struct task *t, const char *path, int flags, struct dentry **out);

/* Resolves the path and calls `act`; both once more if that gives ESTALE. Returns its result. */
int path_walk_and_act(struct task *t, const char *path, int flags,
                      int (*act)(struct task *t, struct dentry *dentry, void *ctx), void *ctx);

#endif
