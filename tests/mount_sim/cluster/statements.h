/* SPDX-License-Identifier: MIT */
/*
 * statements.h - prepares the stores' SQL once, before the first fork.
 *
 * A store prepares each statement at its first use. Every schedule would pay for that again.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_STATEMENTS_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_STATEMENTS_H

struct store;

/* Opens a few readers, and prepares on all connections of the caller's daemon. None is in use. */
void statements_prepare_all(struct store *store);

#endif
