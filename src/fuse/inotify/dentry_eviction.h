/* SPDX-License-Identifier: MIT */
/*
 * dentry_eviction.h - makes the kernel forget a new directory that a local program has only looked
 * at.
 *
 * The kernel raises IN_CREATE or IN_MOVED_TO only for a name that it takes to be free or another
 * inode's. So a directory that it has looked up before the replay must lose its dentry first.
 * Invalidating the name would detach what is mounted beneath it, and fail getcwd(2) there. Nor can
 * the lookup be held until after the replay: it has the parent's lock, which the replay needs.
 *
 * Eviction harms no program, because the kernel evicts only what has no reference, and its FORGET
 * tells the result. There are two ways to ask for it:
 *
 * - Pruning (cache/prune.h, Linux 6.18) takes the one dentry, unless names beneath it are cached.
 * - Reconfiguring the mount with no option changed takes all its unused dentries. Only root may.
 *
 * A program that polls has a reference part of the time, and may look the name up again before the
 * replay, so there are several attempts. A directory that stays in use fails them all: the time
 * spent on those is bounded by a budget.
 *
 * Thread: the relay's.
 */
#ifndef RAFTFS_FUSE_INOTIFY_DENTRY_EVICTION_H
#define RAFTFS_FUSE_INOTIFY_DENTRY_EVICTION_H

struct mount;
struct store_change;

typedef int dentry_eviction_fn(struct mount *m, const struct store_change *link);

/* Evicts the directory and calls `replay`, while that gives -EEXIST. Returns the last status. */
int dentry_eviction_replay(struct mount *m, const struct store_change *link,
                           dentry_eviction_fn *replay);

#endif
