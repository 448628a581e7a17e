/* SPDX-License-Identifier: MIT */
/*
 * job_tree.h - all processes of a command, found in /proc: its process group, the children of this
 * process, and their descendants. timeout(1) and shells with job control start groups of their own.
 */
#ifndef RAFTFS_CTL_JOB_TREE_H
#define RAFTFS_CTL_JOB_TREE_H

#include <sys/types.h>

/* Sends the signal (0: none) to each. Returns how many there are, zombies aside. */
int job_tree_signal(pid_t group, int signal);

/*
 * That reads all of /proc, which takes long on a large host. This sends SIGKILL to the group at
 * once, and then to the descendants of this process, if the kernel lists children.
 */
void job_tree_kill_promptly(pid_t group);

#endif
