/* SPDX-License-Identifier: MIT */
/*
 * parts.h - the rule of BATCH: applies a holder's changes, in order (delegation.h).
 *
 * 0: all of them have landed, now or before. -ENOLINK: the delegation has ended. -EILSEQ: the batch
 * does not continue what has landed, and nothing changes. Any other error is that of a part, which
 * ends the delegation; the parts before it have landed.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_PARTS_H
#define RAFTFS_STORE_APPLY_PARTS_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

int parts_apply(struct txn *t, const struct command *c, struct store_result *r);

#endif
