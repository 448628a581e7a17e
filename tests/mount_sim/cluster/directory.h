/* SPDX-License-Identifier: MIT */
/*
 * directory.h - keeps the nodes' files as they were before a schedule, and puts them back.
 *
 * The parent process has the files open, so each must come back as the same inode, even if the
 * schedule has replaced it.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_DIRECTORY_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_DIRECTORY_H

void directory_keep(const char *dir);
void directory_put_back(void);

#endif
