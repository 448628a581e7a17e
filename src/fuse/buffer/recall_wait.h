/* SPDX-License-Identifier: MIT */
/*
 * recall_wait.h - waiting for the end of a delegation.
 *
 * A recall goes through the log, so the writer needs no other message. The wait is for the one
 * delegation that was running when it began. A later one has only changes that returned after that,
 * so a busy writer cannot starve a reader.
 *
 * This node's first request that waits for a delegation is its *cause*. If the delegation is then
 * revoked, the log names that request and its process, even if the request has ended by then.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_RECALL_WAIT_H
#define RAFTFS_FUSE_BUFFER_RECALL_WAIT_H

#include "fuse/buffer/layer.h"
#include "fuse/request/buffering.h"

/*
 * For the delegation of wait->volume, whose `number` is 0 at first. 0: it has ended, or there was
 * none. 1: ask again at the next tick. Or -ETIMEDOUT. `r` is NULL for a change without a request.
 */
int recall_await(struct buffer *b, const struct request *r, struct buffer_wait *wait);

/* The tick's: forgets the causes of delegations that have ended, and logs those of revoked ones. */
void recall_report_revoked(struct buffer *b);

/*
 * For a file handle of r->buffering.ino, which the store lacks. It may be in any queue of the node
 * that has numbered it, so that node's delegations end first. Goes on at r->buffering.then.
 */
void recall_maker(struct request *r);

#endif
