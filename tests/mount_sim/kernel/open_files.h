/* SPDX-License-Identifier: MIT */
/*
 * open_files.h - open files, and the tables of descriptors that refer to them.
 *
 * Closing any descriptor sends FLUSH, and waits. The last reference to an open file sends RELEASE,
 * in the background. A system call holds a reference, so another thread's close does not end it.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_OPEN_FILES_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_OPEN_FILES_H

#include "kernel/dentries.h"

/* The result of OPEN, OPENDIR or CREATE, with one reference. */
struct open_file *open_file_new(const struct task *t, struct dentry *dentry, int flags,
                                const struct fuse_open_out *out);

/* A reference to the file of that descriptor, or NULL. */
struct open_file *open_file_get(const struct task *t, int fd);

/* Accepts NULL. */
void open_file_put(struct open_file *file);

/* Gives the reference to the lowest free descriptor, and returns that. */
int open_file_install(struct task *t, struct open_file *file, bool closes_on_exec);

/* For exit, or only those with O_CLOEXEC for exec. All FLUSHes come before the first RELEASE. */
void open_files_close(struct task *t, bool is_exec);

bool open_file_reads(const struct open_file *file);
bool open_file_writes(const struct open_file *file);

#endif
