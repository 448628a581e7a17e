/* SPDX-License-Identifier: MIT */
/*
 * propose.h - the path of a request's command into the log.
 *
 * A request of the inotify relay changes nothing (inotify/answers.h). Any other command names this
 * node's lock lease, passes the fence of lost locks (lock/fence.h), and takes along the end of
 * a rewrite if one lingers (file/ending.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PROPOSE_H
#define RAFTFS_FUSE_PROPOSE_H

#include "fuse/request/request.h"

/* `changed` gets what the command came to: 0 or a negative errno, and the result or NULL. */
void propose(struct request *r, const struct command *command, request_changed_fn *changed);

/* The same after filling the caller's credentials in. */
void propose_as_caller(struct request *r, struct command *command, request_changed_fn *changed);

/* After REWRITES_QUEUED: the request goes on at `again` when its handle may have its turn. */
void propose_later(struct request *r, request_fn *again);

#endif
