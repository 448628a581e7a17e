/* SPDX-License-Identifier: MIT */
/*
 * fair_share.h - admission control for READ and WRITE: one user's asynchronous I/O cannot stall
 * others.
 *
 * A blocking call has one request at a time, so its user's limit of threads bounds what it holds.
 * The kernel's *background* requests occupy no thread. They share one queue, and while that is full
 * no file is released and no page is read ahead or written back:
 *
 *     background request   holds, besides its slot        is bounded by
 *     AIO, io_uring WRITE  its data, up to twice          ALLOWANCE_TRANSFERS and _SLOTS
 *     AIO, io_uring READ   its buffer                     ALLOWANCE_TRANSFERS and _SLOTS
 *     the same of events   nothing, but for ever          ALLOWANCE_WAITS
 *     read-ahead           its buffer, once it is read    the disk's speed alone
 *     writeback            its data                       the kernel's limit of dirty pages
 *     RELEASE              nothing
 *
 * Any WRITE also takes disk space: the tree's under flow control and quotas, a removed file's as
 * store/orphans/orphans.h allows. Writeback is never refused, since its data would be lost; an
 * unlock that waits for it is spared one commit for each page (pages/flusher.h).
 *
 * FUSE does not mark a request as asynchronous. So every direct READ and WRITE is charged to its
 * user (user_allowance.h), and only one that is not covered is examined:
 *
 *     its thread sends another request first        asynchronous: it fails with EAGAIN
 *     /proc shows its thread elsewhere, or gone     likewise (caller/blocking_io.h)
 *     its thread sleeps in read(2) or write(2)      blocking: it goes on, free of charge
 *     none of that is known                         charged to ALLOWANCE_UNKNOWN_CALLS, or EAGAIN
 *
 * A loop device's worker counts as unknown, since EAGAIN would be an I/O error of the device.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_FAIR_SHARE_H
#define RAFTFS_FUSE_REQUEST_FAIR_SHARE_H

#include "fuse/request/request.h"

/* `then` runs, now or later, unless it fails with EAGAIN. Needs r->bytes and r->fi. */
void fair_share_admit(struct request *r, enum allowance_kind kind, request_fn *then);

/* Before each request is served. */
void fair_share_note_sender(struct mount *m, pid_t thread);

/* The request is answered. */
void fair_share_leave(struct request *r);

#endif
