/* SPDX-License-Identifier: MIT */
/*
 * loss.h - which callers get EIO after accepted changes are lost.
 *
 * A *victim* has made a lost change, or had a file of the volume open or mapped at the loss. It
 * loses its locks, and gets EIO from every change, fsync and unlock in that volume until it exits.
 * It also gets EIO from removals elsewhere, so that mv(1) keeps its source. A *bystander* is any
 * other process that was running. It may have read a lost change, so its next fsync there fails.
 * The loss is *reported* once a caller has got EIO for it. Until then any fsync there fails.
 *
 * A handle that was open at the loss is *old*. Changes, fsync and unlocks through it fail for every
 * caller, since a child that inherits it would write beyond a gap. That also covers deferred
 * changes, writeback, and callers that cannot be seen. Together those count as one bystander.
 *
 * A process is an ID and a start time, so a child of a victim is none, unless it had inherited a
 * file before the loss. One that has started in the clock tick of the loss counts as older. But the
 * later commands in a maker's session fail for a while too (loss_jobs.h).
 *
 * Verdicts wait for the *survey* that finds the victims (loss_processes.h).
 *
 * A volume may be BUFFER_ANY_VOLUME, as for a file whose creation is lost. That stands for each.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_H
#define RAFTFS_FUSE_BUFFER_LOSS_H

#include "fuse/buffer/layer.h"
#include "fuse/buffer/queue.h"

struct handle;
struct request;

/*
 * With NULL the queue's makers are unknown, and every running process is a victim. Call it while
 * the overlay still shows the files that were never made.
 */
void loss_note(struct buffer *b, uint32_t volume, const struct queue *queue, const char *cause);

/* Whether the checks below have to wait. The tick runs afterwards. */
bool loss_awaits_verdict(struct buffer *b, uint32_t volume, pid_t caller);

/* These give 0 or -EIO. `caller` waits for a reply, or is 0; the pointers may be NULL. */
int loss_check_change(struct buffer *b, uint32_t volume, pid_t caller, const struct handle *handle);
int loss_check_removal(struct buffer *b, pid_t caller, const struct buf *command);
int loss_check_sync(const struct request *r, uint32_t volume);

/* Whether a program gets the unlock's result. */
bool loss_hears_of_unlock(const struct request *r);

/* `has_ended`: the lock did not last until this unlock. */
int loss_check_unlock(const struct request *r, uint32_t volume, const struct handle *handle,
                      bool has_ended);

/* Whether any volume has had a loss since the handle was opened, under whichever daemon. */
bool loss_follows_open(const struct handle *handle);

void loss_free_all(struct buffer *b);

#endif
