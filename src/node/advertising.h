/* SPDX-License-Identifier: MIT */
/*
 * advertising.h - the address of a node that listens on a wildcard and has no -advertise.
 *
 * It starts with the address in its directory while that is one of this host's, and otherwise with
 * the host's first. If a cluster of several has the node at that address, it stays there. Any other
 * node takes the address from which it reaches its peers (raft/net/choice.c): a new one, one that
 * has moved, and a cluster's sole member, whose address no peer has used yet.
 *
 * Thread: the main one before the loop runs. The loop's changes options->advertise later.
 */
#ifndef RAFTFS_NODE_ADVERTISING_H
#define RAFTFS_NODE_ADVERTISING_H

#include "daemon/node_options.h"

struct node;

/* At an ordinary start, or in a reread. `recorded` is the address in the directory. */
void advertising_resume(struct node_options *options, const char *recorded);

/* Once the driver has started. */
void advertising_start(struct node *node);

#endif
