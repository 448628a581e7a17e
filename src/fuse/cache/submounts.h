/* SPDX-License-Identifier: MIT */
/*
 * submounts.h - whether invalidating a directory's name may detach a mount.
 *
 * The kernel does not tell a file system what is mounted on it, so this reads /proc/self/mountinfo.
 * That shows paths and no inodes, so any directory of that name counts. Mounts that exist only in
 * other namespaces are not seen.
 *
 * Thread: any but the loop's, since a host may have thousands of mounts. It sends no FUSE request.
 */
#ifndef RAFTFS_FUSE_CACHE_SUBMOUNTS_H
#define RAFTFS_FUSE_CACHE_SUBMOUNTS_H

#include <sys/types.h>

/* Whether a mount is seen on or beneath a directory of that name, in the raftfs with `device`. */
bool submounts_lie_beneath(dev_t device, const char *name);

#endif
