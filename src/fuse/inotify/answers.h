/* SPDX-License-Identifier: MIT */
/*
 * answers.h - what the repeater (repeater.h) is answered.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_RELAY_ANSWERS_H
#define RAFTFS_FUSE_RELAY_ANSWERS_H

#include "fuse/request/request.h"

/* LOOKUP of r->name: answers if it is the name that changes, or goes on at `otherwise`. */
void answers_look(struct request *r, request_fn *otherwise);

/* The command that its request came to: `changed` hears that it is done, or that it is refused. */
void answers_change(struct request *r, const struct command *command, request_changed_fn *changed);

#endif
