/* SPDX-License-Identifier: MIT */
/*
 * propose.h - a request's change: submit.h, on behalf of the request's caller.
 *
 * A request of the inotify relay changes nothing (inotify/replayer_answers.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PROPOSE_H
#define RAFTFS_FUSE_PROPOSE_H

#include "fuse/file/submit.h"
#include "fuse/request/request.h"

/* Resumes the flow with what the command came to (flow_resume_changed()). */
void propose(struct request *r, const struct command *command, enum submit_target target);

/* The same after filling the caller's credentials in. */
void propose_as_caller(struct request *r, struct command *command, enum submit_target target);

/* The options of those two; and the same with others, for `changed`, as for a submit_fn. */
struct submit_options propose_options(struct request *r);
void propose_with(struct request *r, const struct command *command,
                  const struct submit_options *options, request_changed_fn *changed);

/* The file has left the tree since the command was first applied, so the kernel cannot be told. */
static inline bool propose_has_lost_attributes(int status, const struct store_result *result)
{
    return status == 0 && result->replayed && !result->attr.ino;
}

/* After REWRITES_QUEUED: the flow is retried when the handle may have its turn. */
void propose_later(struct request *r);

#endif
