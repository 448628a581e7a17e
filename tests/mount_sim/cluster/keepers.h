/* SPDX-License-Identifier: MIT */
/*
 * keepers.h - the processes beside a daemon. Its supervisor spawns the real keeper, which runs as
 * one more process of the node (machine/daemon.h).
 *
 * A simulated daemon never blocks in the kernel. So it needs no guard, and its lifeline is an
 * ordinary descriptor.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_KEEPERS_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_KEEPERS_H

#include <stdbool.h>

bool keepers_run(int node);

/* False from a keeper's kill until its daemon has had time to replace it. */
bool keepers_hold(int node);

void keepers_kill(int node);

#endif
