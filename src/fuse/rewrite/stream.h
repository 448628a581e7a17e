/* SPDX-License-Identifier: MIT */
/*
 * stream.h - reports the close of a rewrite that has ended early, for other nodes' watchers.
 *
 * From its first claim until it is closed, a handle *owes a close*. The store needs to know that
 * only if the rewrite ends before the close (store/apply/rewrites.h), so it is said in commands
 * that are sent anyway:
 *
 *     an end           has flags that say whether such a handle is open, and one was closed
 *                      (rewrite_ending.h)
 *     a later change   has COMMAND_UNCLOSED, also while the rewrite seems to last: the leader may
 *                      have ended it
 *     the close        is one more end, unless the rewrite's own is still delayed
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_STREAM_H
#define RAFTFS_FUSE_REWRITE_STREAM_H

#include <stdint.h>

struct command;
struct handle;
struct inode;

void stream_set_owes_close(struct handle *handle, bool owes);

/* `command` is about to be sent for `handle`, which may be NULL. */
void stream_flag_change(const struct handle *handle, struct command *command);

/* The number, with flags, of an end that starts now. It replaces `delayed`, unless that is 0. */
uint64_t stream_end_number(struct inode *inode, uint64_t delayed);

/* Before the handle's last rewrite_end(). True: the caller must request an end. */
bool stream_close(struct handle *handle);

#endif
