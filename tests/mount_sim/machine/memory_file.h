/* SPDX-License-Identifier: MIT */
/*
 * memory_file.h - files in a node's memory: the ledger's memfd, and the lock records in /dev/shm.
 *
 * All daemons are in one address space, so each mapping of a memfd is the same private memory. A
 * forked schedule therefore has its own copy. No content is ever freed.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_MEMORY_FILE_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_MEMORY_FILE_H

#include <sys/types.h>

/* For open(2), which may call the second if the first is true. */
bool memory_file_exists(const char *path);
int memory_file_open(const char *path, int flags);

/* Likewise for pread(2). */
bool memory_file_is_open(int fd);
ssize_t memory_file_read(int fd, void *out, size_t bytes, off_t offset);

#endif
