/* SPDX-License-Identifier: MIT */
/*
 * supervisor.h - runs a command for no longer than a lock is certain to be held.
 *
 * A thread checks the lock ten times a second (fuse/ops/ops_getlk.c); a check may block for as long
 * as the daemon is stopped. The main thread keeps the time. The leader cannot end the lock lease
 * until a whole lease after the start of the last check that passed, so the command's process group
 * gets SIGTERM after two thirds of that, and SIGKILL after three quarters. If a check finds the
 * lock lost, or the daemon gone, it gets SIGTERM at once and SIGKILL 250 ms later.
 *
 * So do descendants in other groups (job_tree.h). If the command leaves processes in its group, a
 * copy of the supervisor stays with them in the background.
 *
 * Otherwise the supervisor stays out of the way: it passes signals on, hands the terminal over when
 * the command needs it, stops when the command does, and ends as the command ended.
 */
#ifndef RAFTFS_CTL_SUPERVISOR_H
#define RAFTFS_CTL_SUPERVISOR_H

/* `fd` holds the lock on `path`; `status_fd` is of access/durability.h. Returns the exit status. */
int supervisor_run(int fd, int status_fd, const char *path, long lease_ms, char **command);

#endif
