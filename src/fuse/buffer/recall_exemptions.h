/* SPDX-License-Identifier: MIT */
/*
 * recall_exemptions.h - queries in another node's delegated volume that need no recall.
 *
 * A recall costs a silent writer its queue, so watching a volume's space must cause none. STATFS
 * never recalls, but the requests that lead to it look like those of stat(2). So the caller's
 * system call decides. The replica answers these, and the kernel does not cache them:
 *
 *     in statfs(2)                 the whole walk, unless it meets a link or a missing name
 *     in open(2) or chdir(2)       the volume's root: they need only its permissions, which are
 *                                  never buffered (admission.c)
 *     in the program df            the same: it stats its arguments only to find their mounts
 *
 * A caller that /proc does not show recalls.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_RECALL_EXEMPTIONS_H
#define RAFTFS_FUSE_BUFFER_RECALL_EXEMPTIONS_H

#include "fuse/request/request.h"

/* r->buffering has the inode and its volume. Goes on at r->buffering.then, or at `recall`. */
void recall_exemptions_decide(struct request *r, request_fn *recall);

#endif
