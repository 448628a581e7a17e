/* SPDX-License-Identifier: MIT */
/*
 * rewrites.h - the replicated side of rewrites: which files hold a partly written value, and which
 * node may rewrite a file next. fuse/rewrite/rewrite.h says what a rewrite is.
 *
 * A command that starts a rewrite carries a *rewrite claim*, a number that only grows within its
 * session. The claims on one file form a queue, with at most one claim per session:
 *
 *     first in the queue   the command is applied, and the inode gets the *rewrite mark*
 *                          (attr.rewriting)
 *     any other place      the command fails with REWRITES_QUEUED; the claim keeps its place
 *
 * The *end of a rewrite* removes a session's claim. If that was the first, the mark is cleared and
 * the next claim has its turn: its node repeats the command. Without the queue, a node whose end
 * rides on its next claim would keep the file for ever. An end is END_REWRITE, or rides on any
 * other command of the session and is applied before it; from LEVEL_MANY_ENDS on, many can. It
 * names a number and leaves higher ones alone, so a late end cannot cut a later rewrite short.
 * Claims also end with their session.
 *
 * The log may have a session's commands in another order than they were sent, or lack some. So from
 * LEVEL_MANY_ENDS on, a change that is sent while ends are on their way has COMMAND_FOLLOWS. It
 * fails with COMMAND_TOO_EARLY unless every command that its node still awaited has been applied.
 * Its own ends are applied even then, so that no end ever waits for another.
 *
 * A client is not trusted to end its rewrite, and could outrun the leader's end with ever higher
 * numbers. So a new number does not renew its claim, and the leader names that claim by the index
 * at which it got its turn.
 *
 * The mark restricts only transactions and commands with a claim. A query is not held up: waiting
 * is the mount's job. The mark is a bit of the inode's row, so that a query sees content and mark
 * of the same moment.
 *
 * A marked file that loses its last name stays in the tree, with nlink 0, until the end. Otherwise
 * the rest of the value would go to its writer's orphan, and readers elsewhere would keep a part.
 *
 * A rewrite that ends early leaves a *stream*: the session still has the file open, and watchers
 * are owed one close. A stream is a row of the same table that is outside the queue, one per file
 * and session. It restricts nothing, and a rewrite that ends with its close never has one.
 *
 *     an end with REWRITES_STILL_OPEN       turns the mark into a stream, or keeps the stream
 *     a change with COMMAND_UNCLOSED        is reported without a close; outside the session's
 *                                           turn it opens the stream, if that is missing
 *     any other end, or that of the lease   closes the stream
 *
 * Feature level 2; streams 3. Thread: the one that applies, except where `sql` is given.
 */
#ifndef RAFTFS_STORE_APPLY_REWRITES_H
#define RAFTFS_STORE_APPLY_REWRITES_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/*
 * The last check of a rule that is about to empty or write `inode`. Queues the command's claim, if
 * it has one. 0: go on, and store `inode`, which may have got the mark. Otherwise REWRITES_QUEUED.
 */
int rewrites_claim(struct txn *t, const struct command *c, struct inode *inode);

/* The same for a transaction, which takes its turn on c->ino but sets no mark. */
int rewrites_reserve(struct txn *t, const struct command *c);

/* Whether the session's claim on `ino` is first in the queue. */
bool rewrites_has_turn(struct txn *t, uint64_t ino, uint64_t session);

/* Whether a session other than t->session has a claim on a file of the volume, in any place. */
bool rewrites_others_claim(struct txn *t, uint32_t volume);

/* Ends the session's claim on `ino`, unless its number is above `number`. */
void rewrites_end(struct txn *t, uint64_t ino, uint64_t session, uint64_t number);
void rewrites_end_session(struct txn *t, uint64_t session);

/* The rule of END_REWRITE: see apply.h. */
int rewrites_apply_end(struct txn *t, const struct command *c, struct store_result *r);

/* After a command with COMMAND_UNCLOSED has changed the content of `ino`. */
void rewrites_keep_open(struct txn *t, uint64_t ino);

/* The session's lease ends. */
void rewrites_close_streams(struct txn *t, uint64_t session);

/* The marked inode expires or is discarded: its readers need not wait any more. */
void rewrites_note_removal(struct txn *t, const struct inode *inode);

/* Notifies the waiters. `inode`, unless it is gone, gives the end its attributes and value. */
void rewrites_report_end(struct txn *t, const struct inode *inode, struct store_rewrite_end end);

#endif
