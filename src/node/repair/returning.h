/* SPDX-License-Identifier: MIT */
/*
 * returning.h - a member that was removed for its silence (-o remove_after) joins again by itself.
 *
 * The cluster records the members it has dropped in this way (raft/core/standby.c), and says so
 * when such a node dials or asks to join. The node ends its run, and asks to be admitted under a
 * new incarnation, since one that has left never comes back. Only when a leader has committed that
 * are log and store set aside. Until then the directory is unchanged, and the next start does the
 * same. They replace the copies of earlier returns, which would pile up without an operator.
 *
 * The directory keeps its cluster and its peers throughout, so the node neither joins another
 * cluster nor founds one.
 */
#ifndef RAFTFS_NODE_REPAIR_RETURNING_H
#define RAFTFS_NODE_REPAIR_RETURNING_H

#include "daemon/node_options.h"
#include "node/identity/datadir.h"

/*
 * Waits for as long as it takes; no loop or thread of the node may be running. 0: `dir` can be
 * started again. -EINTR: SIGTERM or SIGINT came. Another negative errno: `why` says what to do.
 */
int returning_rejoin(struct datadir *dir, const struct node_options *options,
                     char why[NODE_WHY_BYTES]);

#endif
