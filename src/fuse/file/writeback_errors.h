/* SPDX-License-Identifier: MIT */
/*
 * writeback_errors.h - only those who may have stored to a page hear that its writeback has failed.
 *
 * The kernel keeps the error of a writeback with the inode, also beyond the last close. It gives it
 * to the next close(2), fallocate(2) or, from Linux 6.6 on, read(2) or write(2) of any process, and
 * to the next fsync(2) as well. No notification clears it. So a failed writeback is answered as
 * written, and the daemon keeps the error, for each handle that may have stored to the page:
 *
 *   - its next FSYNC fails, which is also what msync(2) sends;
 *   - so does its FLUSH, unless some call has reported the failure by then.
 *
 * A writeback names no process. So those are all handles with O_RDWR, except for those that were
 * opened after the kernel got its last page: open(2) writes the pages back and drops them.
 *
 * The process that has opened such a handle is *owed* the error too, until it gets it: it may sync
 * through another descriptor, even after its mapping has gone. Only the latest of these are kept,
 * and no successor gets them. The handles' errors outlast a restart and a crash.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FILE_WRITEBACK_ERRORS_H
#define RAFTFS_FUSE_FILE_WRITEBACK_ERRORS_H

#include <stdint.h>

#include "fuse/caller/process.h"

struct fuse_in_header;
struct fuse_req;
struct handle;
struct mount;
struct request;

enum { WRITEBACK_MOST_OWED = 64 };

/* A mount's. */
struct writeback_errors {
    struct owed_error {
        uint64_t ino; /* 0: the entry is unused */
        struct process process;
        int error;
    } owed[WRITEBACK_MOST_OWED];
    unsigned next; /* the entry to replace */
};

/* A writeback or a FLUSH has arrived. */
void writeback_errors_watch(struct request *r);

/* As replier_answer(), for any request that fails before it is translated (epoch.h) and served. */
void writeback_errors_refuse(struct mount *m, const struct fuse_in_header *in, int status);

/* What a FLUSH that is no request has to fail with, or 0. */
int writeback_errors_flush(struct handle *handle, pid_t thread);

/* True: the FSYNC has failed, and is answered. */
bool writeback_errors_fail_fsync(struct fuse_req *req, struct handle *handle);

/* Logs a failure that no call has reported. */
void writeback_errors_release(const struct handle *handle);

#endif
