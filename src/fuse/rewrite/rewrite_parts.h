/* SPDX-License-Identifier: MIT */
/*
 * rewrite_parts.h - what the files that implement rewrite.h need of each other.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_REWRITE_PARTS_H
#define RAFTFS_FUSE_REWRITE_REWRITE_PARTS_H

#include "fuse/file/handle.h"
#include "fuse/rewrite/rewrite.h"

enum { IDLE_MS = 250 };

/* ---- rewrite.c ---- */

/* Takes or shares this node's turn. The rewrite's time starts afresh, also if it has the turn. */
void rewrite_take_turn(struct handle *handle);
void rewrite_give_up_turn(struct handle *handle);

void rewrite_end_unused_claim(struct inode *inode);
bool rewrite_is_left_to_successor(const struct mount *m, const struct rewriter *w);

/* ---- rewrite_claim.c ---- */

/* Adds a claim to `command`; and takes what that command came to. */
void rewrite_claim(struct handle *handle, struct command *command, bool displaces);
void rewrite_note_claimed(struct handle *handle, int status, const struct store_result *result);

/* Whether both are written by one thread, which does not race itself. */
bool rewrite_is_same_writer(const struct rewriter *a, const struct rewriter *b);

/* ---- rewrite_write.c ---- */

/* Makes rewrite_has_skipped_changes() true. */
void rewrite_skip_changes(struct handle *handle);

/* Whether it counts as displaced, but nothing is known to have replaced its value. */
bool rewrite_may_be_intact(const struct handle *handle);

/* ---- rewrite_copy.c ---- */

/* Sets `copy_lost` if the write does not fit. */
void rewrite_add_to_copy(struct handle *handle, const struct command *write);
void rewrite_drop_copy(struct handle *handle);

#endif
