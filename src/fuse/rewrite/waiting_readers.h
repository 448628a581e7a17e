/* SPDX-License-Identifier: MIT */
/*
 * waiting_readers.h - OPEN for reading, and READ at offset 0, wait for a whole value.
 *
 * A reader whose query finds the mark of a rewrite (store/apply/rewrites.h) waits for its end. It
 * does not ask again then, because one command can end a rewrite and start the next: behind a loop
 * of writers it would find the mark for ever. It takes the value as of the end, which the store
 * copies for inodes that have readers. So a reader is counted before its first query. A value above
 * STORE_VALUE_BYTES is not copied and need not be whole: the reader asks again, but only twice.
 *
 * In a buffered volume, the writer may take a delegation while the reader waits, finish its value
 * in the queue, and fall silent. The leader or the writer's next daemon then ends the rewrite on a
 * part. So the reader recalls like a new one after such a *premature* end, after a snapshot that
 * may have skipped one, and whenever it polls. A query can see an end before the loop is told of
 * it, so a premature one is noted in the inode beforehand.
 *
 * These do not wait: processes that have the rewrite's descriptor (descriptor_search.h); readers in
 * .raft/local; and readers of a value that this node has just finished, whose end is still on its
 * way. With consistency=local, reads must work without a quorum: they wait only while there is a
 * leader, and for at most 3 s.
 *
 * Thread: the loop's, except the store's callbacks (mount.h).
 */
#ifndef RAFTFS_FUSE_WAITING_READERS_H
#define RAFTFS_FUSE_WAITING_READERS_H

#include "fuse/file/inode.h"
#include "fuse/request/request.h"

/* A request's; all zero at first. */
struct reader {
    bool counted;
    bool parked;
    uint8_t large_ends;         /* of values that were too large to be copied */
    uint64_t applied_index;     /* the store's, when it last recalled */
    uint32_t tree_replacements; /* the mount's, likewise */
};

enum reader_verdict {
    READER_WAITS,     /* the flow is retried, and asks again; or the request has failed */
    READER_DONE,      /* r->result is a whole value, or r->status an error */
    READER_ASK_AGAIN, /* the query is to be repeated, */
    READER_BARRIER    /* after a barrier: that fails without a quorum, when no end can come */
};

/* Counts the request as a reader of its handle's inode, once; and no longer, if it was counted. */
void waiting_readers_enter(struct request *r, struct reader *reader);
void waiting_readers_leave(struct request *r, struct reader *reader);

/*
 * A query has filled r->result.attr in. That may be replaced by the attributes of an end, whose
 * content a READ finds in r->result.value.
 */
enum reader_verdict waiting_readers_hold_value(struct request *r, struct reader *reader);

/* Something has changed that the inode's readers may be waiting for. */
void waiting_readers_wake(struct inode *inode);

/* The store has ended a rewrite of the inode. */
void waiting_readers_note_end(struct inode *inode, const struct store_rewrite_end *end);

/* For mount_has_readers() and mount_premature_end_pending() of mount.h. */
bool waiting_readers_exist(struct mount *m, uint64_t ino);
void waiting_readers_note_premature_end(struct mount *m, uint64_t ino, uint64_t index);

#endif
