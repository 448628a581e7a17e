/* SPDX-License-Identifier: MIT */
/*
 * readers.h - OPEN for reading, and READ at offset 0, wait for a whole value.
 *
 * A reader whose query finds the mark of a rewrite (store/apply/rewrites.h) waits for its end. It
 * does not ask again then, because one command can end a rewrite and start the next: behind a loop
 * of writers it would find the mark for ever. It takes the value as of the end, which the store
 * copies for inodes that have readers. So a reader is counted before its first query.
 *
 * These do not wait: the rewrite's holders (holder.h); local reads, which must work without a
 * quorum; and readers of a value that this node has just finished, whose end is still on its way.
 *
 * Thread: the loop's, except mount_has_readers() and mount_rewrite_ended().
 */
#ifndef RAFTFS_FUSE_READERS_H
#define RAFTFS_FUSE_READERS_H

#include "fuse/file/inode.h"
#include "fuse/request/request.h"

/* Counts the request as a reader of its handle's inode, once; and no longer, if it was counted. */
void readers_enter(struct request *r);
void readers_leave(struct request *r);

/*
 * A query has filled r->attr in. `then` runs once that is a whole value: as it is, or replaced by
 * that of an end, whose content a READ finds in r->value. `again` runs if the query is to be
 * repeated. Without a quorum the request fails.
 */
void readers_await(struct request *r, request_fn *again, request_fn *then);

/* Something has changed that the inode's readers may be waiting for. */
void readers_wake(struct inode *inode);

/* The store has ended a rewrite of the inode. */
void readers_note_end(struct inode *inode, const struct store_rewrite_end *end);

#endif
