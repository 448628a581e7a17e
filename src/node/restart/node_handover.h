/* SPDX-License-Identifier: MIT */
/*
 * node_handover.h - the node's part of a restart in place (successor.h).
 *
 * Thread: the main one.
 */
#ifndef RAFTFS_NODE_RESTART_NODE_HANDOVER_H
#define RAFTFS_NODE_RESTART_NODE_HANDOVER_H

#include "daemon/mount_life.h"
#include "node/node_state.h"

struct restart {
    struct mount_life *life;
    struct handover log_summary; /* once the log is closed */
    char bound_address[RAFT_ADDRESS_BYTES];
};

/* Whether this binary could run that node. Changes nothing. 0, or a negative errno with `why`. */
int node_preflight(const struct node_options *options, const struct handover *h,
                   char why[NODE_WHY_BYTES]);

/* Likewise: whether it could listen on the addresses that a reread changes. */
int node_preflight_ports(const struct node_options *options, const struct node_options *old,
                         char why[NODE_WHY_BYTES]);

/* A member's mount_life_restart() and mount_life_stop(). */
void node_prepare_restart(struct node *n, bool rereads);
void node_stop_mount(struct node *n);

/* Fills in the successor's handover, once nothing is applied or pending any more. */
void node_save(struct node *n);

/* Continues the session of the predecessor, if there is one; before the loop runs. */
void node_restore_session(struct node *n);

#endif
