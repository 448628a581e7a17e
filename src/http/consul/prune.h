/* SPDX-License-Identifier: MIT */
/*
 * prune.h - removes the directories that PUT has made, once they hold no key.
 *
 * Such a directory has a mark: the user, group and umask that made it, and whether it was closed
 * (privacy.h). It is pruned only if making it so again would give the same owner, mode, ACLs and
 * attributes, so that no setting of an operator is lost. One that holds only its value file
 * (scope.h) becomes that file again.
 *
 * Pruning follows the deletion in transactions of its own. So of two requests that delete the last
 * two keys at once, at least one finds the directory empty. It changes no key, and a failure only
 * leaves a directory behind.
 *
 * Thread: any that may wait for the mount.
 */
#ifndef RAFTFS_HTTP_CONSUL_PRUNE_H
#define RAFTFS_HTTP_CONSUL_PRUNE_H

#include "http/consul/readout.h"

/* Adds the line that marks a new directory. */
void prune_mark(struct txn_script *script, const char *path, bool is_closed);

/* An unused name beside the path, for a file to have within one transaction. */
void prune_temporary_path(const char *path, char temporary[PATH_BYTES]);

/*
 * Prunes the directory, and then those above it that are beneath `prefix`. With `replace`, it gives
 * way to its value file even if it is unmarked or holds empty directories.
 * False: the mount is unavailable.
 */
bool prune(const char *path, const char *prefix, const char *label, bool replace);

#endif
