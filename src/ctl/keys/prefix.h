/* SPDX-License-Identifier: MIT */
/*
 * prefix.h - `get --prefix`: the regular files whose keys start with a text, as of one moment.
 *
 * One listing gives the values. It leaves out those over 1 MiB, which are read from their files
 * (large_values.h); a second transaction confirms that they still have the listed revisions.
 */
#ifndef RAFTFS_CTL_PREFIX_H
#define RAFTFS_CTL_PREFIX_H

#include "ctl/ctl.h"

/* `prefix` is a key, or the start of one. Prints them, and returns the exit status. */
int prefix_get(const struct ctl *ctl, int mount_fd, const char *prefix);

#endif
