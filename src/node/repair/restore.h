/* SPDX-License-Identifier: MIT */
/*
 * restore.h - the first node of a new cluster, out of a snapshot file.
 *
 * The tree is the snapshot's; everything else is new: the cluster, this node's incarnation, and the
 * log, which begins behind the snapshot with a configuration of one voter. Members of the cluster
 * that the snapshot comes from are strangers here, and can go on beside it.
 *
 * store/snapshot/seed.c makes the store; here the log and the identity are made around it. The
 * identity is written last: a directory where this was cut short is nobody's, and says so.
 */
#ifndef RAFTFS_NODE_REPAIR_RESTORE_H
#define RAFTFS_NODE_REPAIR_RESTORE_H

#include "daemon/node_options.h"

/*
 * Makes options->data_dir, which must be empty, the directory of options->name at options->address.
 * Only with `force` may the rows differ from the fingerprint.
 * 0, or a negative errno with a line in `why`, and the directory as empty as it was.
 */
int node_restore(const char *snapshot_path, const struct node_options *options, bool force,
                 char why[NODE_WHY_BYTES]);

/*
 * Reads all of a snapshot file, writes nothing, and logs that it is sound. Unless `data_dir` is
 * NULL, it also logs whether that member is of the same cluster. Returns likewise.
 */
int node_check_backup(const char *snapshot_path, const char *data_dir, char why[NODE_WHY_BYTES]);

#endif
