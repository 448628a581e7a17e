/* SPDX-License-Identifier: MIT */
/*
 * node.h - one running node: consensus, store and mount, put together.
 */
#ifndef RAFTFS_NODE_H
#define RAFTFS_NODE_H

#include "daemon/node_options.h"

/*
 * Runs a node on the calling thread and those it makes, until SIGTERM, SIGINT, SIGUSR2 or an
 * unmount. on_serving is called once the mount answers. Returns 0 after a clean end, NODE_RESTARTS
 * if the successor is to be executed, or a negative errno with a line in `why` (-EIDRM: it was
 * removed from its cluster). Call it once a process, with no other thread running.
 */
int node_run(struct node_options *options, struct node_handovers *handovers,
             void (*on_serving)(void *ctx), void *ctx, char why[NODE_WHY_BYTES]);

#endif
