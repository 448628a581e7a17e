/* SPDX-License-Identifier: MIT */
/*
 * store_files.h - frees a store from the connections of a daemon that was killed.
 *
 * They stay open in this process, and SQLite shares an inode's locks among a process's connections.
 * So the next daemon gets copies of the files. As after a real kill, they have all that was
 * written, and nothing of a transaction that was open.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_STORE_FILES_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_STORE_FILES_H

/* Between two daemons. The files of a store that was closed stay, since a deposit seals them. */
void store_files_release(int node);

#endif
