/* SPDX-License-Identifier: MIT */
/* offline.h - what recover.c and restore.c do to the directory of a node that does not run. */
#ifndef RAFTFS_NODE_REPAIR_OFFLINE_H
#define RAFTFS_NODE_REPAIR_OFFLINE_H

#include "daemon/node_options.h"
#include "node/identity/datadir.h"
#include "raft/log/log.h"

/*
 * Makes this node the one voter of a cluster whose state is what its log and store hold. With
 * `create` the log is made, behind the store. 0 or a negative errno with a line in `why`.
 */
int offline_stand_alone(const struct datadir *dir, bool create, char why[NODE_WHY_BYTES]);

/* The last entry in store.db, if offline_stand_alone() can use that store; else it fails alike. */
int offline_last_applied(const struct datadir *dir, uint64_t *index, uint64_t *term,
                         char why[NODE_WHY_BYTES]);

/* Replaces the content of store.db with that snapshot's. 0 or a negative errno with `why`. */
int offline_install(const struct datadir *dir, const char *snapshot_path, char why[NODE_WHY_BYTES]);

/* raft_log_find_tail() and raft_log_lacks_segments() of the directory's log. */
bool offline_find_tail(const struct datadir *dir, struct raft_log_tail *tail);
bool offline_log_lacks_segments(const struct datadir *dir);

/*
 * Logs the options with which to start this node and its future members, quoted for a shell.
 * `listen` is its -addr; `key_file` may be NULL.
 */
void offline_report_next_steps(const struct datadir *dir, const struct node_options *o,
                               const char *listen, const char *key_file);

#endif
