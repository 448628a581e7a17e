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

/* The device of the files that pad a table of descriptors. */
enum { PADDING_MINOR = 5 };

/* The task with this ID, or one that stands for init or a daemon's thread; NULL if a daemon sees
 * none.
 */
struct task *proc_find_task(pid_t id);

/* Whether /proc has its directory. */
bool proc_shows(const struct task *t);

/* Whether NAME, or what is in it, gives EACCES. */
bool proc_is_closed(const struct task *t, const char *name);

/* The file of a mount that /proc/TID/fd/N leads to, or NULL. */
struct open_file *proc_file_of(const struct task *t, long number);

/* Whether that link leads to a file elsewhere (struct task_obstacles). */
bool proc_is_padding(const struct task *t, long number);

/* Above its highest descriptor. */
long proc_descriptors_end(const struct task *t);

/* Waits while the task blocks its readers. Only for reads that the daemon's loop never makes. */
void proc_await_unblocked(const struct task *t);

/* Waits while the task holds exec_update_lock. */
void proc_await_exec(const struct task *t);

/* The content of /proc/TID/NAME, and its length; -ENOENT if there is no such file. It may wait. */
int proc_text(const struct task *t, const char *name, char text[PROC_TEXT_BYTES]);

#endif
