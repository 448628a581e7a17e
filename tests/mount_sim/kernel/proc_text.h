/* SPDX-License-Identifier: MIT */
/*
 * proc_text.h - what /proc shows of a thread, in Linux's format.
 *
 * Beside the programs' tasks it shows init and the daemons, as processes of root that have no
 * descriptors. A task that exits, or whose thread is a zombie, has neither memory nor descriptors.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_PROC_TEXT_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_PROC_TEXT_H

#include "kernel/task.h"

enum { PROC_TEXT_BYTES = 1024, INIT_PID = 1 };

/* The task with this ID, or one that stands for init or a daemon's thread; NULL if there is none.
 */
struct task *proc_find_task(pid_t id);

/* The file that /proc/TID/fd/N leads to, or NULL. */
struct open_file *proc_file_of(const struct task *t, long fd);

/* Waits while the task holds exec_update_lock. */
void proc_await_exec(const struct task *t);

/* The content of /proc/TID/NAME, and its length; -ENOENT if there is no such file. It may wait. */
int proc_text(const struct task *t, const char *name, char text[PROC_TEXT_BYTES]);

#endif
