/* SPDX-License-Identifier: MIT */
/*
 * directory_lock.h - takes DIR/lock, waiting for a daemon that is shutting down.
 *
 * umount(8) and kill(1) return before the daemon has exited, so `umount X && mount X` finds the
 * directory still locked. A daemon that shuts down announces it with a read lock on DIR itself,
 * which needs no disk write and ends with the process. The next one waits briefly for that
 * announcement, and much longer once it is there.
 */
#ifndef RAFTFS_DAEMON_DIRECTORY_LOCK_H
#define RAFTFS_DAEMON_DIRECTORY_LOCK_H

#include <stddef.h>

/*
 * Opens the lock file, and creates what is missing. At a directory's first use, it syncs the names
 * that lead to it. A negative errno comes with a line in `why`.
 */
int directory_lock_open(const char *path, char *why, size_t why_bytes);

/*
 * Locks `lock_fd`, the lock file of the directory `path`. 0; -EBUSY if another process uses the
 * directory; -ETIMEDOUT if that one is shutting down but has not finished.
 */
int directory_lock_take(int lock_fd, const char *path);

/* Holds until the process exits. */
void directory_lock_announce_exit(const char *path);

#endif
