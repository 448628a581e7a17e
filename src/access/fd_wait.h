/* SPDX-License-Identifier: MIT */
/*
 * fd_wait.h - waits for files of a mount without keeping the machine from suspending.
 *
 * A suspend interrupts every process in order to freeze it. An interrupted poll(2) asks each file
 * again, which for FUSE is a request to the daemon. If the daemon was frozen first, the caller
 * waits for the answer, cannot be frozen, and the suspend fails. epoll asks a file again only after
 * the daemon has notified it.
 *
 * Any thread.
 */
#ifndef RAFTFS_ACCESS_FD_WAIT_H
#define RAFTFS_ACCESS_FD_WAIT_H

#include <poll.h>

/* As poll(2), but the result is only positive, 0 or -1, and `revents` is not set. */
int fd_wait(struct pollfd *fds, nfds_t count, int timeout_ms);

#endif
