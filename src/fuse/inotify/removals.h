/* SPDX-License-Identifier: MIT */
/*
 * removals.h - IN_DELETE for the names that a client's copy of its volume removes.
 *
 * A copy comes without a list of changes, and a search of the new tree (relay.h) cannot find what
 * is gone. So the names are listed before the copy is installed, and looked up afterwards. Only
 * directories that the kernel knows are listed, since a watch keeps its inode there.
 *
 * Thread: the one that applies, so the tree does not change meanwhile.
 */
#ifndef RAFTFS_FUSE_INOTIFY_REMOVALS_H
#define RAFTFS_FUSE_INOTIFY_REMOVALS_H

#include "base/array.h"

struct mount;

struct array removals_list_names(struct mount *m);

/* Queues the removal of those that the tree now lacks, and frees `names`. */
void removals_report(struct mount *m, struct array *names);

#endif
