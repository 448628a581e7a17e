/* SPDX-License-Identifier: MIT */
/*
 * rewrite.h - a value is what a program writes between open and close.
 *
 * A *rewrite* is a handle without O_APPEND that was opened with O_TRUNC or O_WRONLY|O_CREAT|O_EXCL,
 * or truncated to 0 before its first write. Each of its writes is a command of its own, but readers
 * (waiting_readers.h) and other rewrites wait until it ends. Rewrites take turns at two levels:
 *
 *     this node's turn     is taken in OPEN, which waits in a queue. A later request could not: it
 *                          holds the inode's lock, which the running rewrite needs
 *     the cluster's turn   is taken by the claim of the command that empties the file, and afresh
 *                          by that of the first write (store/apply/rewrites.h). If the store queues
 *                          the claim, the command is repeated when its turn comes
 *
 * rewrite.c has the first and says when a rewrite ends, and rewrite_claim.c has the second.
 * rewrite_write.c keeps values from mixing where turns cannot.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_H
#define RAFTFS_FUSE_REWRITE_H

#include "base/list.h"
#include "formats/handover.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/handle_states.h"
#include "fuse/rewrite/level8.h"

/* ---- Opening ---- */

/* Whether a handle with these open(2) flags is a rewrite; `created`: by CREATE. */
bool rewrite_by_flags(int flags, bool created);

/*
 * OPEN of a rewrite. True: it waits for this node's turn, and its flow is retried; or it has failed
 * because the mount goes. No write could follow then, and transactions that all got the turn at
 * once would keep each other's claim, and the mark that blocks them, for ever.
 */
bool rewrite_hold_open(struct request *r);

/* A gate for any OPEN, before that: it waits for the end of a chain. */
bool rewrite_hold_chain(struct request *r);

/* Whether another rewrite with this node's turn has written, so that its value is in progress. */
bool rewrite_overlaps_value(const struct handle *handle);

/* The thread starts a new value, so the rewrite that has its current one gives up the turn. */
void rewrite_yield_previous(struct inode *inode, pid_t thread);

/* The handle is a rewrite from now on, and takes or shares this node's turn. */
void rewrite_begin(struct handle *handle);

/* The handle has emptied the file, or found it emptied by another, at this version. */
void rewrite_note_base(struct handle *handle, uint64_t version);

/* Whether a snapshot or a crash may have hidden changes of the file since then. */
bool rewrite_has_skipped_changes(const struct handle *handle);

/* handle_move(), with the rewrite. */
void rewrite_move(struct handle *handle, uint64_t ino);

/* ---- Changing ---- */

/* `command` empties or creates the handle's file. Adds a claim if the handle is a rewrite. */
void rewrite_empty(struct handle *handle, struct command *command);

/* Whether a write at this offset must first see all that other nodes have written. */
bool rewrite_needs_barrier(const struct handle *handle, uint64_t offset);

/*
 * Whether a write at this offset cannot tell if it has to empty the file. Then it must fail with
 * the error, if any, that rewrite_judge_content() gives for the file's current attributes.
 * `tree_replacements` is the mount's from before their query.
 */
bool rewrite_is_blind(const struct handle *handle, uint64_t offset);
int rewrite_judge_content(struct handle *handle, const struct store_attr *attr,
                          uint32_t tree_replacements);

/* Whether rewrite_write() would make this write empty the file. */
bool rewrite_write_empties(const struct handle *handle, const struct command *command);

/* r->handle is about to write `command`, which may gain a claim, a truncation and earlier data. */
void rewrite_write(struct request *r, struct command *command);

/*
 * Must follow rewrite_empty(), and rewrite_write(): what the command came to. `claimed`: it had a
 * claim. After REWRITES_QUEUED, and after a write for
 * which this returns true, the change is to be made again.
 */
void rewrite_emptied(struct handle *handle, bool claimed, int status,
                     const struct store_result *result);
bool rewrite_written(struct handle *handle, bool claimed, int status,
                     const struct store_result *result);

/* A transaction takes the cluster's turn without a mark; and its command was answered, however. */
void rewrite_reserve(struct handle *handle, struct command *command);
void rewrite_reserved(struct handle *handle);

/* After REWRITES_QUEUED: resumes `waiter` when it is time to try again, perhaps at once. */
void rewrite_await_turn(struct handle *handle, struct waiter *waiter);

/* This node changes the content other than by a rewrite's write. `handle` may be NULL. */
void rewrite_note_plain_change(struct mount *m, uint64_t ino, struct handle *handle);

/* ---- Ending ---- */

/* How long its writer may be held up. A rewrite keeps the second half of its time for itself. */
uint64_t rewrite_spare_ms(const struct handle *handle);

/* The handle is closed, or an ordinary stream from now on. */
void rewrite_end(struct handle *handle);

/* Has an end sent although there may be no claim: at once, or when the running rewrite ends. */
void rewrite_request_end(struct inode *inode);

/* Whether a planned stop has to wait for a rewrite. */
bool rewrite_is_in_progress(const struct mount *m);

/* Whether it has to for one of this thread, or of this handle. Either may be 0. */
bool rewrite_is_continued_by(const struct mount *m, pid_t thread, uint64_t handle_id);

/* Called at unmount. Also closes the streams (stream.h). */
void rewrite_end_all(struct mount *m);

/* For a test: all that run now end by time, at their next tick. */
void rewrite_age_all(struct mount *m);

/* A rewrite in progress goes on, and keeps its claim. Restored after the handles. */
void rewrite_save_all(struct mount *m, struct handover *h);
void rewrite_restore_all(struct mount *m, const struct handover *h);

/* For mount_rewrite_ended() of mount.h. */
void rewrite_note_store_end(struct mount *m, const struct store_rewrite_end *end);

/* Its fields in the record of a handle (continuity/handle_handover.h). */
void rewrite_restore_handle(struct handle *handle, const struct handover_handle *record);

/* Its fields in the record of an inode (continuity/handle_handover.h). */
void rewrite_save_inode(const struct inode *inode, struct handover_inode *record);
void rewrite_restore_inode(struct inode *inode, const struct handover_inode *record);

#endif
