/* SPDX-License-Identifier: MIT */
/*
 * default_key.h - creates the key file of a member that is started without -key.
 *
 * A new key is of use only if every peer will read the same file. So it is created only if all
 * known members and -join addresses are on this machine. The caller has checked that the data
 * directory has not run with another key file (keyed.h).
 *
 * Called before the node starts. Both functions may wait for the disk and for DNS. They return 0,
 * or a negative errno with a line in `why`.
 */
#ifndef RAFTFS_NODE_IDENTITY_DEFAULT_KEY_H
#define RAFTFS_NODE_IDENTITY_DEFAULT_KEY_H

#include "daemon/node_options.h"

/* How to protect a cluster that an earlier release has run without a key. */
#define DEFAULT_KEY_PROCEDURE "\"Adding a cluster key\" in docs/reference/members.md"

/* False also for a dangling symlink or an unreadable directory: those are errors to report. */
bool default_key_is_missing(const char *path);

/* Whether the missing file may be created. Changes nothing. */
[[nodiscard]] int default_key_check(const char *path, const struct node_options *node,
                                    char why[NODE_WHY_BYTES]);

/* Creates it if it may be. If another node creates it first, that node's key is kept. */
[[nodiscard]] int default_key_create(const char *path, const struct node_options *node,
                                     char why[NODE_WHY_BYTES]);

#endif
