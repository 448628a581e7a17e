/* SPDX-License-Identifier: MIT */
/*
 * cluster.h - three nodes, as the rest of the simulator sees them.
 *
 * A daemon runs the real node_run(), with the node's own loop, dispatch, backend, requests, applier
 * and store. Raft's driver is replaced by one ordered log (log.h), and the folders of src/node that
 * a mount does not need by stubs. Nodes are numbered from 0, and named from n1.
 *
 * The cluster is started once. Each schedule runs in a forked copy of it.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_CLUSTER_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_CLUSTER_H

#include "daemon/node_options.h"
#include "machine/daemon.h"

struct mount;
struct store;

/* A schedule's. 0 is each one's default. */
struct cluster_options {
    uint32_t timeout_ms;
    uint32_t lock_lease_ms;
    uint32_t preempted_ms; /* if not 0, a detached thread waits that long after each unlock */
    enum consistency consistency;
    unsigned level; /* the feature level; a lower one makes the schedule start a new cluster */
    bool is_eager;  /* a node takes a delegation at every change, as with RAFTFS_DELEGATE */
    bool has_common_paths; /* no path of base/rare.h is forced */
    unsigned leader;       /* at the start */
};

/* At the start. */
unsigned cluster_level(const struct cluster_options *options);

/* Starts the nodes in this empty directory, and waits until their mounts serve. */
void cluster_start(const char *dir);

/* Before the first fork: notes the stores' files. After each child has ended: puts them back. */
void cluster_keep(void);
void cluster_put_back(void);

/* In the child, first of all. The timing selects the random streams, and the speed of links. */
void cluster_begin(const struct cluster_options *options, uint64_t timing);

/* Makes a buffered volume of this directory, and waits until all nodes know it. */
void cluster_make_volume(uint64_t ino);

/* Ends the faults, and waits until all nodes are idle and equal. Fails if they never are. */
void cluster_await_rest(void);

/* Those of the node's running daemon; or NULL. Only to look at. */
struct mount *cluster_mount(int node);
struct store *cluster_store(int node);

/*
 * Whether the node could not count on the cluster at some time between these two: a fault had
 * struck it or its leader, it knew no leader, or it was installing a snapshot.
 */
bool cluster_was_troubled(int node, uint64_t from_us, uint64_t until_us);

/* Whether the node noticed in that time that it had no leader any more. */
bool cluster_lost_leader_between(int node, uint64_t from_us, uint64_t until_us);

#endif
