/* SPDX-License-Identifier: MIT */
/* buffered_faults.h - faults that are aimed at a writer, in each state of its delegation. */
#ifndef RAFTFS_MOUNT_SIM_BUFFERED_FAULTS_H
#define RAFTFS_MOUNT_SIM_BUFFERED_FAULTS_H

/* Adds so many faults of any kind and length, and sometimes restarts, stops and crashes. */
void buffered_faults_add(unsigned count);

/*
 * Silences the node once it has accepted some changes, and lets another node want the volumes
 * meanwhile. That mostly makes a loss. It may come a second time. NULL ends `volumes`.
 */
void buffered_faults_plan_loss(int node, const char *const *volumes, unsigned most_changes);

#endif
