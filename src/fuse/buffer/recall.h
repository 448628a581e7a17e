/* SPDX-License-Identifier: MIT */
/*
 * recall.h - waiting for the end of a delegation.
 *
 * A recall goes through the log, so the holder needs no other message. The wait is for the one
 * delegation that was running when it began. A later one has only changes that returned after that,
 * so a busy holder cannot starve a reader.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_RECALL_H
#define RAFTFS_FUSE_BUFFER_RECALL_H

#include "fuse/buffer/room.h"
#include "fuse/request/buffering.h"

/*
 * For the delegation of wait->volume, whose `number` is 0 at first. 0: it has ended, or there was
 * none. 1: ask again at the next tick. Or -ETIMEDOUT.
 */
int recall_await(struct buffer *b, struct buffer_wait *wait);

/*
 * For a file handle of r->buffering.ino, which the store lacks. It may be in any queue of the node
 * that has numbered it, so that node's delegations end first. Goes on at r->buffering.then.
 */
void recall_maker(struct request *r);

#endif
