/* SPDX-License-Identifier: MIT */
/*
 * test_control.h - lets a test pass a deadline or time a command out, without waiting for either.
 *
 * It exists only where deadlines are stretched (base/stretch.h), which needs a test build. Root
 * reads the attribute `trusted.raftfs.WORD` of a special file:
 *
 *     idle       rewrites end by time
 *     deadline   so do deferred truncations, and a second passes for retained bytes
 *     land       the next change is applied, but times out
 *     lose       the next change times out, and is never applied
 *     refuse     the next change with data fails with ENOSPC
 *     disarm     the next change is left alone
 *     keep       a batch of buffered changes is sent only if it is waited for
 *     stall      none is sent; fails with EBUSY while one is still in flight
 *     forfeit    all buffered changes are lost, and later batches are sent as usual
 *     current    waits until this replica and the kernel's caches have all that is committed
 *     state      does nothing
 *
 * The value is "RUNNING PARKED": how many other requests and commands are in progress, and how many
 * of them are parked (request.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_TEST_CONTROL_H
#define RAFTFS_FUSE_OPS_TEST_CONTROL_H

#include <fuse_lowlevel.h>

/* GETXATTR of a special file. False: it is not for this module, and is still unanswered. */
bool test_control(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t bytes);

#endif
