/* SPDX-License-Identifier: MIT */
/* trouble.h - records when each node could not count on the cluster, for cluster_was_troubled(). */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_TROUBLE_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_TROUBLE_H

/* After anything that may have begun or ended a node's trouble. */
void trouble_review(void);

void trouble_note_leader_lost(int node);

#endif
