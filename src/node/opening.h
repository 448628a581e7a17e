/* SPDX-License-Identifier: MIT */
/*
 * opening.h - a node's log and store: made where its directory is new, else opened as they are.
 *
 * What is found damaged is only noted here (node.fault): whether the node may start over is for
 * damage.c to say, once nothing of it runs any more.
 *
 * Thread: the main one, before the loop's runs.
 */
#ifndef RAFTFS_NODE_OPENING_H
#define RAFTFS_NODE_OPENING_H

struct node;

/*
 * -EBUSY, with node.why, if this node runs already where its directory says, on another copy of
 * that. Before log and store are opened.
 */
int node_find_duplicate(struct node *node);

/* raft_driver_callbacks.duplicate: the same, found later, on the loop. */
void node_on_duplicate(void *ctx, const char *why);

/* Log and store of the node's directory. 0, or a negative errno with node.why. */
int node_open_directory(struct node *node);

/* Recovers the log and starts the core on it, after what the store has; likewise. */
int node_start_driver(struct node *node);

#endif
