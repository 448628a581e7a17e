/* SPDX-License-Identifier: MIT */
/* absolute.h - makes paths independent of the working directory. */
#ifndef RAFTFS_ABSOLUTE_H
#define RAFTFS_ABSOLUTE_H

enum { ABSOLUTE_BYTES = 4096 };

/*
 * Resolves ".", ".." and symlinks, as far as the path exists. Never stats the last component, which
 * may be the mount of a dead or hung daemon. 0 or a negative errno.
 */
int absolute_path(const char *path, char out[ABSOLUTE_BYTES]);

#endif
