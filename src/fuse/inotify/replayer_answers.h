/* SPDX-License-Identifier: MIT */
/*
 * replayer_answers.h - the answers to the replayer's requests (replayer.h).
 *
 * Its requests are known by its process ID, never wait, and change nothing.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_INOTIFY_REPLAYER_ANSWERS_H
#define RAFTFS_FUSE_INOTIFY_REPLAYER_ANSWERS_H

#include "fuse/request/request.h"

/* Any LOOKUP. True: it was the replayer's, of the scratch directory, and is answered. */
bool replayer_answers_scratch(fuse_req_t req, uint64_t parent, const char *name);

/*
 * Whether dropping the kernel's dentry of a name would harm a local program. The name has stood for
 * this inode since `index` at the earliest. Any thread.
 */
bool replayer_answers_is_in_use(struct mount *m, const struct store_attr *attr, uint64_t index);

/* LOOKUP of r->name: answers if it is a name of the change, or resumes its flow. */
void replayer_answers_lookup(struct request *r);

/* Any GETATTR that has found r->result.attr. True: its mode is widened, and must not be cached. */
bool replayer_answers_widen_mode(struct request *r);

/* In place of proposing the command: r->changed gets a success or a refusal. */
void replayer_answers_change(struct request *r, const struct command *command);

#endif
