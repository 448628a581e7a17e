/* SPDX-License-Identifier: MIT */
/*
 * guard.h - a process that aborts the FUSE connection when the daemon dies.
 *
 * An invalidation (cache/notify.h) can wait in the kernel, unkillably, for a lock that an
 * unanswered request holds. If the daemon is killed just then, the notifier thread stays and keeps
 * /dev/fuse open. So the kernel never fails that request, and neither the thread nor the caller
 * ever ends. Nothing within the dying process can break this cycle.
 *
 * The guard is a shell that holds the connection's `abort` file of fusectl, and writes to it when a
 * pipe closes, whose other end is a lifeline (lifeline.h). It does not run while a keeper holds the
 * mount (keeper/supervisor.h).
 *
 * One thread at a time, never the loop's.
 */
#ifndef RAFTFS_FUSE_GUARD_H
#define RAFTFS_FUSE_GUARD_H

#include <sys/types.h>

struct guard;

/* Once the mount is there. NULL, after a warning, if it cannot be guarded. */
struct guard *guard_start(const char *mountpoint);

/* Once the connection is closed. NULL is allowed. */
void guard_stop(struct guard *guard);

/* The same, but it aborts the connection, which a blocked thread keeps open. */
void guard_abort(struct guard *guard);

/* An O_PATH descriptor of fusectl's root directory, or -1 with errno. */
int guard_open_fusectl(void);

/* Starts /bin/sh, in `dir` if given. Returns the write end of its input, or a negative errno. */
int guard_spawn_shell(pid_t *shell, char *const argv[], int output, const char *dir);

#endif
