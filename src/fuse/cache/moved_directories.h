/* SPDX-License-Identifier: MIT */
/*
 * moved_directories.h - lets a walk pass a directory that another node has moved to a new parent.
 *
 * A directory has one entry in the kernel, so a LOOKUP of the new name moves it. That only tries
 * the lock of the old parent and the mount's lock for renames, and fails with ESTALE if one is
 * taken (__d_unalias). The daemon is not told, and the kernel repeats the walk only once.
 *
 * So the old name is recorded until a GETATTR of the directory shows that a walk has reached it. If
 * a walk comes again first, it waits while the old name is invalidated. That gets the lock in its
 * turn and frees the entry, so nothing is left to move. A first walk does not wait, since moving
 * keeps the mounts beneath the directory. Where names are cached it does: the old one is
 * invalidated there anyway, and an open needs the repetition for itself (permission_revocation.h).
 *
 * A thread waits in its GETATTR of the new parent, where it normally holds no lock. A LOOKUP holds
 * that parent's, for which a rename may wait with the old parent's. So a wait ends once the old
 * parent has had no change in flight for a moment.
 *
 * An entry that is in use is not freed, and its walk can still fail. A second node ID would avoid
 * that, but would silently part the directory from its watches, flock(2) locks and mounts. Nor is
 * one with a mount beneath it (submounts.h): an error is safer than a write under the mount point.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CACHE_MOVED_DIRECTORIES_H
#define RAFTFS_FUSE_CACHE_MOVED_DIRECTORIES_H

#include "fuse/request/request.h"

/* Before the kernel is given a name for the directory in `parent`. */
void moved_directories_note(struct mount *m, uint64_t nodeid, uint64_t parent);

/* Gates: a LOOKUP has found r->result.attr; a GETATTR begins. */
bool moved_directories_hold_lookup(struct request *r);
bool moved_directories_hold_getattr(struct request *r);

#endif
