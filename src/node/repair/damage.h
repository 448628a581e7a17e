/* SPDX-License-Identifier: MIT */
/*
 * damage.h - a node that has lost what it had promised takes its own place anew.
 *
 * Its log or store is damaged, or its directory was put back to an earlier state (rollback.c): then
 * it must not vote or acknowledge as the member that it was. It becomes another one: the other
 * members are asked to let a new incarnation replace the old one; once a leader has committed that,
 * log and store are set aside and the directory is a joining one's, which gets everything from the
 * others. Without such an answer nothing is touched: these files may be all that is left.
 */
#ifndef RAFTFS_NODE_REPAIR_DAMAGE_H
#define RAFTFS_NODE_REPAIR_DAMAGE_H

#include "node/identity/datadir.h"
#include "node/node.h"

/*
 * Waits some seconds for the others, or for as long as it takes; no loop or thread of the node may
 * be running. 0: `dir` can be started again. -EUCLEAN: it cannot, and is as it was; `why` says what
 * to do. -EINTR: likewise, since SIGTERM or SIGINT came.
 */
int damage_start_over(struct datadir *dir, const struct node_options *options, bool waits,
                      char why[NODE_WHY_BYTES]);

#endif
