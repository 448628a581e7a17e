/* SPDX-License-Identifier: MIT */
/*
 * node_handover.h - the node's part of a restart in place (successor.h).
 *
 * Thread: the main one.
 */
#ifndef RAFTFS_NODE_RESTART_NODE_HANDOVER_H
#define RAFTFS_NODE_RESTART_NODE_HANDOVER_H

#include "node/node_state.h"

struct restart {
    struct handover *predecessor; /* NULL: there is none, or it is restored */
    struct handover *successor;
    struct handover log_summary; /* once the log is closed */
    char bound_address[RAFT_ADDRESS_BYTES];
    bool is_due; /* the node restarts in place, instead of stopping */
};

/* Whether this binary could run that node. Changes nothing. 0, or a negative errno with `why`. */
int node_preflight(const struct node_options *options, const struct handover *h,
                   char why[NODE_WHY_BYTES]);

/* Likewise: whether it could listen on the addresses that a reread changes. */
int node_preflight_ports(const struct node_options *options, const struct node_options *old,
                         char why[NODE_WHY_BYTES]);

/* True: the successor accepts, and the mount is at rest. False: the node serves on. */
bool node_prepare_restart(struct node *n, bool rereads);

/* Fills in the successor's handover, once nothing is applied or pending any more. */
void node_save(struct node *n);

/* Continues the session of the predecessor; before the loop runs. */
void node_restore_session(struct node *n);
void node_restore_mount(struct node *n, const struct mount_options *options);

/*
 * A fault has come before the predecessor's mount was served, or after this one was suspended. The
 * mount goes as in a crash, and the successor's handover is cut back to `own_bytes`.
 */
void node_abandon_handovers(struct node *n, size_t own_bytes);

#endif
