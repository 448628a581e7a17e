/* SPDX-License-Identifier: MIT */
/*
 * special_file.h - the names of a node's simulated sockets and files in memory, behind lstat(2),
 * access(2), rename(2), unlink(2) and glob(3).
 *
 * They outlast daemons, and belong to the caller's node. Only a path's last component counts. Any
 * other name is passed to the real filesystem.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_SPECIAL_FILE_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_SPECIAL_FILE_H

#include <sys/types.h>

/* `type` is S_IFSOCK or S_IFREG. False: that name exists. The object is never freed. */
bool special_file_add(const char *path, mode_t type, void *object);

/* NULL: there is none of that type. */
void *special_file_find(const char *path, mode_t type);

#endif
