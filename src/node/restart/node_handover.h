/* SPDX-License-Identifier: MIT */
/*
 * node_handover.h - the node's part of a restart in place (successor.h).
 *
 * node_preflight() of node.h is here too. Thread: the main one.
 */
#ifndef RAFTFS_NODE_RESTART_NODE_HANDOVER_H
#define RAFTFS_NODE_RESTART_NODE_HANDOVER_H

#include "node/node_state.h"

/* SIGUSR2. True: the successor accepts, and the mount is at rest. False: the node serves on. */
bool node_prepare_restart(struct node *n);

/* Fills n->successor in, once nothing is applied or pending any more. */
void node_save(struct node *n);

/* Continues the session of n->predecessor; before the loop runs. */
void node_restore_session(struct node *n);
void node_restore_mount(struct node *n, const struct mount_options *options);

/*
 * A fault has come before the predecessor's mount was served, or after this one was suspended. The
 * mount goes as in a crash, and n->successor is cut back to `own_bytes`.
 */
void node_abandon_handovers(struct node *n, size_t own_bytes);

#endif
