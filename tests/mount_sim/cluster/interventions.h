/* SPDX-License-Identifier: MIT */
/*
 * interventions.h - what an operator changes between two daemons of a node.
 *
 *     identity, client, log, store.db, store.db-wal, orphans
 *                  that part of the data directory is written, or made; its content stays
 *     release      the deposit is of a later release
 *     key          the mount was a client's with another key
 *     options      the FUSE options change, or change back
 *     mountpoint   likewise; programs that start later follow it
 *     nomount      likewise: the node runs without a mount
 *     spool-bit    a fault of memory, not an operator: a bit of the first queue is flipped,
 *     spool-record or it lacks its second change
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_INTERVENTIONS_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_INTERVENTIONS_H

/* What one must cost. */
enum { ENDS_SESSION = 1 << 0, ENDS_MOUNT = 1 << 1, ENDS_QUEUE = 1 << 2 };

/* For the next start that is no restart in place, in place of any other. False: it is unknown. */
bool interventions_plan(int node, const char *name);

#endif
