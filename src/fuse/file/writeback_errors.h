/* SPDX-License-Identifier: MIT */
/*
 * writeback_errors.h - who hears that the writeback of a mapped page has failed.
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
 * Their processes may sync through another descriptor, so the other handles that those have opened
 * get the error too, for FSYNC alone. All processes that the daemon cannot see count as one.
 *
 * Until some FSYNC has failed, the file's error is *unsynced*. A FLUSH does not end that, since an
 * exit ignores its result, as most programs do. Such an error fails the next FSYNC of any handle
 *
 *   - if the caller has opened a handle that may have stored;
 *   - or if one of those was released, or its opener has exited. A fenced handle
 *     does not count, so its process leaves no error to its successor.
 *
 * The handles' errors outlast a restart and a crash. One that only `unsynced` has does not.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FILE_WRITEBACK_ERRORS_H
#define RAFTFS_FUSE_FILE_WRITEBACK_ERRORS_H

#include <stdint.h>

struct fuse_in_header;
struct fuse_req;
struct handle;
struct mount;
struct request;

enum { WRITEBACK_MOST_UNSYNCED = 1024 };

/* A mount's. */
struct writeback_errors {
    unsigned count;
    struct unsynced_error {
        uint64_t ino;
        uint64_t stale_handle; /* that may have stored, and has no record
                                  (keeper/takeover_admission.h) */
        int error;
        bool is_abandoned;
    } unsynced[WRITEBACK_MOST_UNSYNCED]; /* oldest first */
};

/* A writeback or a FLUSH has arrived. */
void writeback_errors_watch(struct request *r);

/* As reply_threads_answer(), for any request that fails before it is translated
 * (continuity/epoch.h) and served. */
void writeback_errors_refuse(struct mount *m, const struct fuse_in_header *in, int status);

/* What a FLUSH that is no request has to fail with, or 0. */
int writeback_errors_flush(struct handle *handle);

/* True: the FSYNC has failed, and is answered. */
bool writeback_errors_fail_fsync(struct fuse_req *req, struct handle *handle);

/* Before the handle's locks end. */
void writeback_errors_release(const struct handle *handle);

/* The handles of an earlier daemon are restored. */
void writeback_errors_restore(struct mount *m);

/* One of them had this error, and is gone. */
void writeback_errors_abandon(struct mount *m, uint64_t ino, int error);

#endif
