/* SPDX-License-Identifier: MIT */
/*
 * dentries.h - the names that the kernel knows.
 *
 * A dentry that can be found by its name is *hashed*. It stays when it is not in use, and keeps its
 * inode, but once its timeout has passed each use asks the daemon again. A dentry that is not
 * hashed lives only while it is in use. Absent names are not kept.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_DENTRIES_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_DENTRIES_H

#include "kernel/inodes.h"

struct dentry {
    struct list_link link; /* in its parent's `children`, hashed or not */
    struct list children;
    struct dentry *parent;      /* NULL: it is the root */
    struct kernel_inode *inode; /* NULL: its first LOOKUP is on its way */
    struct kernel_mount *mount;
    int references;
    bool is_hashed;
    uint64_t valid_until_us;
    char name[KERNEL_NAME_BYTES];
};

/* Every function that returns a dentry returns a reference. */
struct dentry *dentry_new_root(struct kernel_mount *mount);
struct dentry *dentry_get(struct dentry *dentry);

/* Accepts NULL. The last reference to a detached mount ends its connection. */
void dentry_put(struct dentry *dentry);

/* The hashed one with an inode, or NULL. It sends nothing. */
struct dentry *dentry_find(struct dentry *directory, const char *name);

/* Unhashes it, and evicts the unused names below it. The caller has a reference. */
void dentry_invalidate(struct dentry *dentry);

/* Evicts the unused names below it: those of this inode, or all for 0. */
void dentry_evict_below(struct dentry *directory, uint64_t nodeid);

void dentry_move(struct dentry *dentry, struct dentry *directory, const char *name);

/* A dentry counts as its own ancestor. */
bool dentry_is_ancestor(const struct dentry *ancestor, const struct dentry *dentry);

/* ---- Asking the daemon. These give 0 or a negative errno; *out is NULL unless it is found. ----
 */

/*
 * The name, if the kernel has it and it is still right; otherwise 0 and NULL. With `must_ask`, its
 * timeout does not count. It needs no lock.
 */
int dentry_revalidate(struct task *t, struct dentry *directory, const char *name, bool must_ask,
                      struct dentry **out);

/* The first LOOKUP of a name that dentry_revalidate() has not found. Under the directory's lock. */
int dentry_ask(struct task *t, struct dentry *directory, const char *name, struct dentry **out);

/* Waits while another task has the first LOOKUP of this name on its way. True if it has waited. */
bool dentry_await_lookup(struct dentry *directory, const char *name);

/* dentry_revalidate(), and then dentry_ask(). Under the directory's lock. */
int dentry_look_up(struct task *t, struct dentry *directory, const char *name, bool must_ask,
                   struct dentry **out);

/* Gives the inode of an answer this name. A directory that has another one is moved here. */
int dentry_add(struct dentry *directory, const char *name, const struct fuse_entry_out *entry,
               uint64_t asked_version, struct dentry **out);

/* Takes an answer that confirms the name. */
void dentry_take_entry(struct dentry *dentry, const struct fuse_entry_out *entry,
                       uint64_t asked_version);

#endif
