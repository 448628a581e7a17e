/* SPDX-License-Identifier: MIT */
/*
 * signals.h - a task's entry into the kernel, its waits there, and the signals that end them.
 *
 * A task always waits on its own address, so fiber_wake(task) makes it look at everything again.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_SIGNALS_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_SIGNALS_H

#include "kernel/task.h"

/* Begins a system call, with the number and the arguments that /proc/TID/syscall shows. */
void signals_enter(struct task *t, long call, long first, long second, long third);

/* Ends it, runs the handler of a pending signal, and returns `result`. */
int signals_leave(struct task *t, long result);

bool signals_are_pending(const struct task *t);
bool signals_are_fatal(const struct task *t);

/* Waits until the task is woken, its alarm is due, or that time has come. */
void signals_wait(struct task *t, uint64_t until_us);

#endif
