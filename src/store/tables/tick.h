/* SPDX-License-Identifier: MIT */
/*
 * tick.h - the table `tick`: how much time had passed at which index (apply/elapsed.h).
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_TICK_H
#define RAFTFS_STORE_TABLES_TICK_H

#include "store/tables/tree.h"

/* The newest ticks that fit, newest first. Returns their number. */
uint32_t tick_table_read(struct sql *sql, struct store_tick ticks[STORE_TICKS]);

/* Both move the fingerprint. */
void tick_table_add(struct txn *t, const struct store_tick *tick);
void tick_table_remove(struct txn *t, const struct store_tick *tick);

#endif
