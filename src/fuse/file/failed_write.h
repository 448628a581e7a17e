/* SPDX-License-Identifier: MIT */
/*
 * failed_write.h - the truncation with which the kernel cleans up after a failed write.
 *
 * If an extending write by AIO or io_uring fails, the kernel truncates the file to the size that it
 * has cached (fuse_direct_IO()). A failed write leaves nothing to clean up here, and that size may
 * be stale: the truncation would destroy what other nodes have appended. Its SETATTR is exactly
 * that of ftruncate(2), which programs call after a failed write too.
 *
 * The kernel holds the inode's lock across both requests, so only the SETATTR that directly follows
 * a failed WRITE is in doubt. The caller's system call decides: ftruncate(2) goes ahead, and any
 * other is refused with the write's error. If that is unknown, the truncation takes effect only if
 * the kernel has seen every change since the file was opened, and is refused otherwise. A program
 * that repeats the call succeeds.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FILE_FAILED_WRITE_H
#define RAFTFS_FUSE_FILE_FAILED_WRITE_H

#include "fuse/request/request.h"

/* A truncation's; all zero if it is not in doubt. */
struct truncation_doubt {
    struct request *request;
    int write_error;
    uint64_t if_version; /* for its command */
};

/* A WRITE through r->handle has arrived. Takes r->cleanup. */
void failed_write_watch(struct request *r);

/* A SETATTR of the size through r->handle has arrived. The flow resumes unless it is refused. */
void failed_write_check(struct request *r, struct truncation_doubt *doubt);

/* The outcome of the truncation, given the result of its command, which was to set this size. */
int failed_write_settle(const struct truncation_doubt *doubt, uint64_t size_bytes, int status,
                        const struct store_result *result);

#endif
