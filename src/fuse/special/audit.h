/* SPDX-License-Identifier: MIT */
/*
 * audit.h - one line in this node's log for each administrative request, with its user.
 *
 *     audit: uid 0, pid 4711: remove the member node3: done
 *
 * A backup or a restore is the work of raftfsctl, which announces it by a write to .raft/audit.
 * The user is a number, since looking a name up may wait for this very mount.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_AUDIT_H
#define RAFTFS_FUSE_SPECIAL_AUDIT_H

#include <fuse_lowlevel.h>

/* Before the reply. `status` is 0 or a negative errno. Control characters are escaped. */
[[gnu::format(printf, 3, 4)]] void audit_log(fuse_req_t req, int status, const char *format, ...);

/* Of .raft/audit. It replies. */
void audit_write(fuse_req_t req, const char *data, size_t bytes);

#endif
