/* SPDX-License-Identifier: MIT */
/*
 * open_callers_file.h - gives the daemon a descriptor of a file that a waiting caller has open.
 *
 * It is opened with O_PATH through /proc/TID/fd. That walks no path of the mount, so it sends no
 * request and needs no directory's lock, and it also finds a file that has no name.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CALLER_OPEN_CALLERS_FILE_H
#define RAFTFS_FUSE_CALLER_OPEN_CALLERS_FILE_H

#include "base/inbox.h"
#include "fuse/caller/descriptors.h"

/* It owns `fd`, which is -1 if the thread has no such descriptor, or if /proc does not tell. */
typedef void callers_file_fn(void *ctx, int fd);

/*
 * `done` runs later, on the inbox's loop. `file` has a device. `is_open`: the request came through
 * a descriptor. Otherwise one that the system call does not name may be missed.
 */
void open_callers_file(struct inbox *inbox, uid_t user, pid_t thread, struct file_id file,
                       bool is_open, callers_file_fn *done, void *ctx);

#endif
