/* SPDX-License-Identifier: MIT */
/*
 * blocking_io.h - whether a thread sleeps in a blocking read or write of a mount's file.
 *
 * If it does not, a READ or WRITE that it has sent is asynchronous: it came by AIO or io_uring.
 *
 * Thread: the loop's. /proc is read in an inquiry.
 */
#ifndef RAFTFS_FUSE_CALLER_BLOCKING_IO_H
#define RAFTFS_FUSE_CALLER_BLOCKING_IO_H

#include <sys/types.h>

struct inbox;

enum blocking_io {
    BLOCKING_UNKNOWN, /* as SYSTEM_CALL_UNKNOWN; or the call does not say which file it is at */
    BLOCKING_NO,
    BLOCKING_YES,
};

typedef void blocking_io_fn(void *ctx, enum blocking_io blocking);

/* `done` always runs later, within a few seconds. `device` is the mount's, or 0 if unknown. */
void blocking_io_ask(struct inbox *inbox, uid_t user, pid_t thread, dev_t device,
                     blocking_io_fn *done, void *ctx);

#endif
