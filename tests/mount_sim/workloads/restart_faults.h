/* SPDX-License-Identifier: MIT */
/* restart_faults.h - restarts, stops and crashes (cluster/restarts.h), for any workload's plan. */
#ifndef RAFTFS_MOUNT_SIM_RESTART_FAULTS_H
#define RAFTFS_MOUNT_SIM_RESTART_FAULTS_H

#include "workloads/swarm.h"

/*
 * Adds so many, after the programs. They are aimed at the workload's events or at updates of the
 * ledger. Some strike the next daemon too.
 */
void restart_faults_add(unsigned count, const struct aim *aims);

#endif
