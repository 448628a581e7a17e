/* SPDX-License-Identifier: MIT */
/*
 * commit.h - runs a transaction whose text is complete, for the request that has completed it.
 *
 * run_commit() lists what it waits for. Admission (admission.h) and the command are repeated
 * while rewrites block it (rewrite_wait.h).
 *
 * Most subtrees are small, but admission must assume the largest. So a transaction that walks one
 * is first sent as *short* (STEP_SHORT), which makes it light. If it has too many names for that,
 * it fails without effect, and is sent again in full.
 *
 * A transaction that changes nothing is a barrier and a query instead of that command. Only if a
 * rewrite blocks it does it send a command, without steps, to get the file's turn; then it repeats
 * the query.
 *
 * The rights are those that both the opener and the writer of `commit` have.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TXN_COMMIT_H
#define RAFTFS_FUSE_TXN_COMMIT_H

#include "fuse/request/request.h"
#include "fuse/special/txn/text.h"

/* Each replies. Line 0: none is to blame. */
typedef void txn_succeeded_fn(struct request *r, const struct store_result *result);
typedef void txn_failed_fn(struct request *r, int error, uint64_t line, const char *why);

/* A WRITE or an IOCTL that may start a commit. */
struct request *txn_commit_new_request(fuse_req_t req, uint64_t nodeid);

/*
 * Calls one of the two, unless a wait ends the request: by its deadline, a fatal signal or a
 * restart. The text is borrowed until txn_commit_end(), which the request's cleanup must call.
 */
void txn_commit_start(struct request *r, struct txn_text *text, txn_succeeded_fn *succeeded,
                      txn_failed_fn *failed);
void txn_commit_end(struct request *r);

/* What an errno means for this transaction. */
const char *txn_commit_explain(const struct request *r, int error);

#endif
