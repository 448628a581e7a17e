/* SPDX-License-Identifier: MIT */
/*
 * rewrite_wait.h - how a transaction waits for the rewrites of files that it names.
 *
 * The store reports the first such file (TRANSACTION_BLOCKED). To retry when its rewrite ends would
 * starve behind a loop of writers, so the transaction queues like another rewrite
 * (rewrite/rewrite.h): it takes this node's turn with a handle of its own, and then the cluster's
 * turn with a claim on its next attempt. It keeps its turns until it is answered.
 *
 * Turns are taken in ascending order of inode numbers, or two transactions could deadlock. Blocked
 * by a lower file, a transaction gives up the higher turns and takes them again afterwards.
 *
 * If the caller has the rewrite's descriptor (rewrite/descriptor_search.h), it shares that turn and
 * does not wait.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TXN_REWRITE_WAIT_H
#define RAFTFS_FUSE_TXN_REWRITE_WAIT_H

#include "base/array.h"
#include "fuse/request/request.h"

/* All zero: nothing has blocked the transaction. */
struct txn_rewrite_wait {
    struct array files; /* that have, in ascending order */
    uint32_t taken;     /* the first so many have a handle */
};

/* `ino` has blocked r's transaction. r->handle is replaced, and is for the caller to restore. */
void txn_rewrite_wait_take(struct txn_rewrite_wait *turns, struct request *r, uint64_t ino);

/* Follows that. A gate: the request waits for this node's turn. */
bool txn_rewrite_wait_hold(struct txn_rewrite_wait *turns, struct request *r);

/* The attempt's claim was queued (REWRITES_QUEUED). The flow is retried when its turn may have
 * come. */
void txn_rewrite_wait_await(struct txn_rewrite_wait *turns, struct request *r);

/* Adds the caller's own rewrites to the steps. */
void txn_rewrite_wait_add_held(const struct txn_rewrite_wait *turns, struct array *steps);

/* Whether the caller itself is rewriting one of the files. */
bool txn_rewrite_wait_any_held(const struct txn_rewrite_wait *turns);

/* Adds the claim, and the caller's own rewrites, to an attempt. txn_rewrite_wait_answered()
 * follows. */
void txn_rewrite_wait_add(struct txn_rewrite_wait *turns, struct command *command,
                          struct array *steps);
void txn_rewrite_wait_answered(struct txn_rewrite_wait *turns);

/* Gives all turns up. */
void txn_rewrite_wait_free(struct txn_rewrite_wait *turns);

#endif
