/* SPDX-License-Identifier: MIT */
/*
 * elapsed.h - replicated elapsed time, so that a TTL keeps running when nodes restart.
 *
 * While files have a TTL, the leader proposes a *tick* now and then: "at least so much time has
 * passed since I applied the previous tick". Each tick becomes a row of the table `tick`: its log
 * index, and the sum of all those times. The difference between two rows is therefore never more
 * than the time between their commits. Time that no leader has measured is not counted.
 *
 * A tick names its predecessor, and does nothing if that is not the newest any more: two leaders
 * must not count the same time. Dropping a row only makes entries seem younger, so old rows are
 * thinned out; a century leaves a few hundred.
 *
 * From feature level 2. Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_ELAPSED_H
#define RAFTFS_STORE_APPLY_ELAPSED_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The rule (apply.h) of TICK: `if_version` is the predecessor or 0, `size` the microseconds. */
int elapsed_tick(struct txn *t, const struct command *c, struct store_result *r);

#endif
