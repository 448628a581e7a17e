/* SPDX-License-Identifier: MIT */
/*
 * change_invalidation.h - invalidates what applied changes have outdated, wherever they were made.
 *
 * In any mode those are the pages of open files, but for the writes that coherence.h covers. With
 * consistency=local and in cached volumes they are also names and attributes (entry_timeouts.h).
 *
 * The root's attributes are kept in any mode: every path walk needs them, and they are the one
 * thing that is shown as this replica has it. They are taken back by the thread that applies,
 * before the changes are answered, so that their callers see them changed. This one notification
 * waits for nothing: for attributes alone the kernel (fuse_reverse_inval_inode) takes the inode's
 * spin lock, and shared the lock under which a superblock ends, when no request runs.
 *
 * So are those in a cached volume, where fstat(2) after an open must agree with what is read.
 */
#ifndef RAFTFS_FUSE_CACHE_CHANGE_INVALIDATION_H
#define RAFTFS_FUSE_CACHE_CHANGE_INVALIDATION_H

#include <stdint.h>

struct mount;
struct store_change;

/* Invalidates what these visible changes have outdated; or all that is cached. Any thread. */
void notify_changes(struct mount *m, const struct store_change *items, uint32_t count);
void notify_everything(struct mount *m);

/*
 * While the kernel's names are trusted, none is checked against the tree, which lacks changes that
 * the kernel has seen (buffer/delegation.h). Afterwards all are. The loop.
 */
void notify_trust_names(struct mount *m, bool trusts);

#endif
