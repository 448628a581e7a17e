/* SPDX-License-Identifier: MIT */
/*
 * answers.h - the answers to the replayer's requests (replayer.h).
 *
 * Its requests are known by its process ID, wait for nobody, and change nothing.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_INOTIFY_ANSWERS_H
#define RAFTFS_FUSE_INOTIFY_ANSWERS_H

#include "fuse/request/request.h"

/* The scratch directory's (replay.h). Inodes of the tree have a session in their upper half. */
enum { ANSWERS_SCRATCH_INO = STORE_ROOT_INO + 1 };

/* Any LOOKUP. True: it was the replayer's, of the scratch directory, and is answered. */
bool answers_scratch(fuse_req_t req, uint64_t parent, const char *name);

/* LOOKUP of r->name: answers if it is a name of the change, or continues at `otherwise`. */
void answers_look(struct request *r, request_fn *otherwise);

/* In place of proposing the command: `changed` gets a success or a refusal. */
void answers_change(struct request *r, const struct command *command, request_changed_fn *changed);

#endif
