/* SPDX-License-Identifier: MIT */
/*
 * node.h - one running node: consensus, store and mount, put together.
 */
#ifndef RAFTFS_NODE_H
#define RAFTFS_NODE_H

#include "daemon/mount_life.h"

/*
 * Runs a node on the calling thread and those it makes, until SIGTERM, SIGINT, SIGUSR2 or an
 * unmount. on_serving is called once the mount answers. Returns 0 after a clean end, or a
 * negative errno with a line in `why` (-EIDRM: it was removed from its cluster). Call it once a
 * process, with no other thread running; mount_life_finish() follows.
 */
int node_run(struct node_options *options, struct mount_life *life, void (*on_serving)(void),
             char why[NODE_WHY_BYTES]);

#endif
