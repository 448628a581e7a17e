/* SPDX-License-Identifier: MIT */
/*
 * bootstrap.h - starts a cluster from nodes that all have the same options (-bootstrap and
 * -bootstrap-expect). bootstrap_rules.h decides; this stores what it must, and acts.
 *
 * The first configuration lists all nodes, so no write is acknowledged by the founder alone.
 *
 * A cluster that dials an empty directory, in search of another incarnation, claims it. That
 * prevents a new cluster, but not joining. The claimant's address is only shown, never dialled: it
 * may be of a cluster that once had this address, and that the operator does not mean.
 *
 * Claim and pledge are in DIR/bootstrap until the node is a member. That file is one line, in which
 * `-` stands for an empty text:
 *
 *     INCARNATION CLAIMANT BALLOT FOUNDER FOUNDER'S-NAME
 *
 * Thread: the loop's, which waits for the disk here. It has nothing else to do yet.
 */
#ifndef RAFTFS_NODE_IDENTITY_BOOTSTRAP_H
#define RAFTFS_NODE_IDENTITY_BOOTSTRAP_H

#include "node/identity/bootstrap_rules.h"

struct node;

struct bootstrap {
    struct bootstrap_node self;        /* its id is 0 unless the directory was empty at the start */
    char claimant[RAFT_ADDRESS_BYTES]; /* a member of the cluster that has claimed it */
    bool claim_is_stored;
    uint64_t reported_us;
};

/* Reads DIR/bootstrap. Returns raft_net_join.list: not 0 if this node's directory is empty. */
uint32_t bootstrap_start(struct node *node);

/* raft_driver_callbacks.newcomer. */
void bootstrap_answer(void *ctx, struct raft_net_newcomer *self);

/* A member at that address has dialled this node in search of another. */
void bootstrap_note_claim(struct node *node, const char *address);

/*
 * Takes a round of this node's join requests, and bootstraps the cluster if it is time. True: there
 * is no cluster to join, and `why` says what this node is waiting for.
 */
bool bootstrap_note_round(struct node *node, const struct raft_net_round *round, struct text *why);

/* The node has become a member. */
void bootstrap_end(struct node *node);

#endif
