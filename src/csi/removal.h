/* SPDX-License-Identifier: MIT */
/*
 * removal.h - empties a directory of any size and depth.
 *
 * One unlink(2) for each file would cost a commit each. One `rmtree` has a limit, and would hold up
 * all other changes. So the tree is walked, and its names are removed in transactions of a few
 * hundred, which follow no symbolic link. A directory that is too deep for the walk is moved to the
 * top, and taken in the next pass.
 *
 * Thread: a call's.
 */
#ifndef RAFTFS_CSI_REMOVAL_H
#define RAFTFS_CSI_REMOVAL_H

#include "csi/volume.h"

/* Each transaction starts with `condition`. Files that appear meanwhile may remain. */
bool removal_empty(const struct volume *volume, const struct txn_script *condition,
                   struct reply *reply);

#endif
