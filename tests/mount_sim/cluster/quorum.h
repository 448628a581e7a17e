/* SPDX-License-Identifier: MIT */
/*
 * quorum.h - what Raft would decide: who leads, and what is committed.
 *
 * No heartbeats or votes are sent. One observer knows who can hear whom, and acts after Raft's
 * delays: it deposes a leader that no other node answers, elects a node that can lead, and sends
 * each node a notice of what it would then believe. So a deposed leader can believe for a while
 * that it still leads, but nothing that it appends is committed any more.
 *
 * The leader's *tail* is what it has appended and not committed. At the next election a random
 * beginning of it is committed, and the rest is lost.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_QUORUM_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_QUORUM_H

#include "base/buf.h"
#include "raft/raft.h"

static inline raft_id id_of_node(int node)
{
    return (raft_id)node + 1;
}

/* -1 for 0. */
static inline int node_of_id(raft_id id)
{
    return (int)id - 1;
}

/* Begins anew, without a leader. */
void quorum_init(void);

/* A host's faults have changed, or a driver has come, caught up, or taken a notice. */
void quorum_review(void);

/* Its driver has gone. It leads no more, even if the next one comes at once. */
void quorum_note_gone(int node);

/* The node that really leads, or -1; and its term. */
int quorum_leader(void);
uint64_t quorum_term(void);

/* Whether messages pass both ways between this node and another that runs. */
bool quorum_answers(int node);

/* Since when `listener` has heard nothing of `sender`; NEVER while it does. */
uint64_t quorum_silent_since_us(int listener, int sender);

/* For how long it has not heard the real leader or, being that, a quorum. */
uint64_t quorum_silence_us(int node);

/* Begins a new term with this leader, if it can lead. */
void quorum_elect(int node);

/* False: the leader cannot commit that at once. */
bool quorum_raise_level(unsigned level);

/* Adds a command to the tail, which takes its reference. */
void quorum_append(struct buf *payload, int proposer, uint64_t proposed_us);

/* Commits the tail up to there. */
void quorum_commit(uint64_t index);

#endif
