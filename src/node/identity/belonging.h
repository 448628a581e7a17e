/* SPDX-License-Identifier: MIT */
/*
 * belonging.h - which cluster this node's directory belongs to, and how that changes.
 *
 *     founding --founds one--> member
 *     joining --a hello of the cluster that let it in--> its cluster is on file
 *             --it bootstraps one (bootstrap.h)--> likewise
 *             --a configuration that holds it is applied--> member
 *     member --a member says that it is none any more--> removed, for ever
 *            --that was for its silence, and it is readmitted (repair/returning.h)--> joining
 *
 * The states stand in DIR/identity (datadir.h), and so do the other members' addresses.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_BELONGING_H
#define RAFTFS_NODE_IDENTITY_BELONGING_H

#include "base/buf.h"
#include "raft/net/net.h"

struct node;

struct belonging {
    struct raft_config config;                 /* the one applied last */
    char claimed_at[RAFT_ADDRESS_BYTES];       /* where the cluster of node.claimed is */
    bool join_ignored;                         /* it has -join, and is its cluster's only member */
    char former_member_at[RAFT_ADDRESS_BYTES]; /* one of the cluster from before --recover */
    uint64_t former_member_us;                 /* when it last dialled; 0: never */
};

/* This configuration, encoded or NULL, is in force by what the store holds. */
void node_adopt_config(struct node *node, const struct buf *encoded);

/* Warns if -join has no effect. The main thread, between the starts of core and loop. */
void node_check_join_option(struct node *node);

/* raft_driver_callbacks.removed, dropped, invite and claim. */
void node_on_removed(void *ctx, const char *by_name);
void node_on_dropped(void *ctx); /* ends this run; repair/returning.h follows */
bool node_on_invite(void *ctx, const struct raft_net_invitation *invitation,
                    struct raft_net_join *self, char why[RAFT_NET_WHY_BYTES]);
enum raft_net_claim node_on_claim(void *ctx, uint64_t cluster, raft_id from, const char *from_name,
                                  const char *from_address, raft_id expected_id);

#endif
