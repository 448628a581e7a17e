/* SPDX-License-Identifier: MIT */
/*
 * batch.h - whether a batch may be running (batch.c).
 */
#ifndef RAFTFS_STORE_BATCH_H
#define RAFTFS_STORE_BATCH_H

struct store;

/* False: no batch is being applied, and no snapshot installed. Any thread; it never waits. */
bool batch_may_run(struct store *store);

#endif
