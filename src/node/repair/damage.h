/* SPDX-License-Identifier: MIT */
/*
 * damage.h - resynchronizes a node that may have lost its votes and acknowledgements.
 *
 * Its log or store is corrupt, or its directory was rolled back (rollback.h), so it must not vote
 * or acknowledge as the member that it was. It asks the other members to replace it with a new
 * incarnation. Once a leader has committed that, log and store are quarantined, and the node joins
 * as a new member. Without that answer nothing is changed: these files may be the last copy.
 */
#ifndef RAFTFS_NODE_REPAIR_DAMAGE_H
#define RAFTFS_NODE_REPAIR_DAMAGE_H

#include "daemon/node_options.h"
#include "node/identity/datadir.h"

/*
 * Waits some seconds for the others, or for as long as it takes; no loop or thread of the node may
 * be running. 0: `dir` can be started again. -EUCLEAN: it cannot, and is as it was; `why` says what
 * to do. -EINTR: likewise, since SIGTERM or SIGINT came.
 */
int damage_start_over(struct datadir *dir, const struct node_options *options, bool waits,
                      char why[NODE_WHY_BYTES]);

/*
 * Only the asking, at the directory's peers and at -join; fills in the name and address of `join`.
 * `advice` ends the warning of a long wait. 0 with the last `reply`, or a negative errno as above.
 */
int damage_ask_readmission(const struct datadir *dir, const struct node_options *options,
                           struct raft_net_join *join, bool waits, const char *advice,
                           struct raft_net_join_reply *reply, char why[NODE_WHY_BYTES]);

#endif
