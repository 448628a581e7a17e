/* SPDX-License-Identifier: MIT */
/*
 * keepers.h - the processes beside a daemon. Its supervisor spawns the real keeper, which runs as
 * one more process of the node (machine/daemon.h).
 *
 * The guard is left out: without a keeper, a killed daemon is never stuck here.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_KEEPERS_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_KEEPERS_H

#include <stdint.h>

bool keepers_run(int node);

/* False from a keeper's kill until its daemon has had time to replace it. */
bool keepers_hold(int node);

void keepers_kill(int node);

/* Just before a daemon is killed: all its descriptors but the lifeline stay open until then. */
struct daemon;
void keepers_delay_exit(const struct daemon *daemon, uint64_t until_us);

#endif
