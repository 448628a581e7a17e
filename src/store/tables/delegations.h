/* SPDX-License-Identifier: MIT */
/*
 * delegations.h - the rows of delegations (apply/delegation.h): at most one for a volume and a
 * node.
 *
 * Threads: the one with the writer's transaction; any, where `sql` is given.
 */
#ifndef RAFTFS_STORE_TABLES_DELEGATIONS_H
#define RAFTFS_STORE_TABLES_DELEGATIONS_H

#include "store/tables/tree.h"

/* Each returns false, and zeros, if there is no such row. */
bool delegations_read(struct sql *sql, uint32_t volume, uint64_t node,
                      struct store_delegation *row);
bool delegations_read_running(struct sql *sql, uint32_t volume, struct store_delegation *row);

/* The highest number among the volume's rows that are ENDED; or 0. */
uint64_t delegations_last_ended(struct sql *sql, uint32_t volume);

/* Replaces `row` by the next one, by volume and node. All zero comes before the first. */
bool delegations_read_next(struct sql *sql, struct store_delegation *row);

void delegations_put(struct txn *t, const struct store_delegation *row);
void delegations_remove(struct txn *t, uint32_t volume, uint64_t node);

#endif
