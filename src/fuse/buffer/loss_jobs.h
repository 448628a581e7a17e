/* SPDX-License-Identifier: MIT */
/*
 * loss_jobs.h - a loss fails the script whose commands made the lost changes and have exited.
 *
 *     sh -ec 'cp -r src VOLUME/new; touch VOLUME/done'     cp's last files are lost: touch fails
 *
 * A session (setsid(2)) is *hit* if one of its processes has made a lost change. If the makers are
 * unknown, every session is. A *job* is a process that a hit session had at the loss, together with
 * its later descendants in that session. Later orphans belong to the job of the session's leader.
 *
 * 1. Each job is told separately, so none can take the error that another needs.
 * 2. Its changes and unlocks fail until 10 s after the first such error. That end is for
 *    supervisors, which share a session with their services and never call fsync. The first
 *    refused removal of each older file starts that time afresh, or `rm -r` would outlast it.
 * 3. Its next fsync fails, and ends its errors at once.
 *
 * A caller's job follows from the start times of its ancestors. Reading those can block
 * (caller/caller.h), so an inquiry does it, once for each process. If that is abandoned, the
 * process is a job of its own. If /proc hides the caller, it belongs to the leader's job.
 *
 * Sessions and jobs are kept in the record (loss_record.h) until their processes have exited.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_JOBS_H
#define RAFTFS_FUSE_BUFFER_LOSS_JOBS_H

#include "fuse/buffer/layer.h"
#include "fuse/buffer/loss_record.h"

/*
 * Whether a call in this volume has to wait until its job is known. The tick runs afterwards.
 * `thread` waits for a reply, or is 0.
 */
bool loss_jobs_await(struct buffer *b, uint32_t volume, pid_t thread);

/* After that: whether the call fails. */
bool loss_jobs_tell(struct buffer *b, const struct ledger_loss *loss, pid_t thread, bool is_sync);

/* That call would have removed, renamed or replaced this file. NULL: it is unknown. */
void loss_jobs_note_removal(struct buffer *b, const struct store_attr *file);

/* Whether this witness, or any of the loss, is a job that has had an error and would get more. */
bool loss_jobs_is_failing(const struct ledger_witness *w);
bool loss_jobs_are_failing(struct buffer *b, const struct ledger_loss *loss);

void loss_jobs_forget_exited(struct buffer *b);
void loss_jobs_free_all(struct buffer *b);

#endif
