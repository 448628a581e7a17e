/* SPDX-License-Identifier: MIT */
/*
 * queued_edits.h - reading a file's content before its changes have landed.
 *
 * Assemblers and linkers read a block back before they change it, and each step of a build reads
 * what the last has written. A commit for each such read would leave a build without gain.
 *
 * An *edit* is what one record of a queue does to content: it zeroes one range, and then writes
 * another. Each sets bytes without regard to what they were. So replaying all edits gives the same
 * content, whichever of their batches the store has applied.
 *
 * One thread.
 */
#ifndef RAFTFS_FUSE_BUFFER_QUEUED_EDITS_H
#define RAFTFS_FUSE_BUFFER_QUEUED_EDITS_H

#include "fuse/buffer/queue.h"

/* `c` is the queue's last record, and leaves the file c->ino with this size. */
void queued_edits_note(struct queue *queue, const struct command *c, uint64_t size_bytes);

/*
 * `out` has this range of the file as it was before the queue, or after any of its batches, with
 * zeros beyond the end. Makes that the range after the whole queue.
 */
void queued_edits_replay(const struct queue *queue, uint64_t ino, uint64_t offset, size_t bytes,
                         char *out);

#endif
