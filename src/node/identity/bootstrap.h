/* SPDX-License-Identifier: MIT */
/*
 * bootstrap.h - starts a cluster from nodes that all have the same options (-bootstrap).
 *
 * Every node with an empty directory starts as a joining one, and asks each address of -join in
 * turn, its own too. Its request also asks whether the directory there is empty. Only an explicit
 * yes counts (struct raft_net_newcomer): a member, an earlier release and a node that is starting
 * or being repaired give none.
 *
 * The node that answers at the first address bootstraps the cluster, once every address has
 *
 *  - answered that it is empty, runs with -bootstrap and has the same list;
 *  - named this node as the one at the first address, since a host name may resolve differently on
 *    different hosts; and
 *  - kept that answer, under one incarnation, for a second that all have in common. A directory
 *    cannot become empty again under its incarnation, so all were empty at the same time. And a
 *    cluster that lives on at other addresses has had time to claim its wiped members.
 *
 * The first configuration lists all of them, so no write is acknowledged by the first node alone.
 *
 * The cluster's ID is that node's incarnation. Others record it when they are first dialled, which
 * may be before the first entry is durable. After a crash in between, they still count as empty for
 * this incarnation, and for no other.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_BOOTSTRAP_H
#define RAFTFS_NODE_IDENTITY_BOOTSTRAP_H

#include "base/text.h"
#include "raft/net/net.h"

struct node;

/* What is known of one address of -join. */
struct bootstrap_answer {
    struct raft_net_join_reply reply; /* the last one */
    uint64_t at_us;                   /* when it came; 0: none has */
    uint64_t since_us;                /* when this newcomer first answered there */
};

struct bootstrap {
    struct bootstrap_answer answers[RAFT_MAX_MEMBERS];
    char claimed_at[RAFT_ADDRESS_BYTES]; /* a member of a cluster that has this node's name */
    uint64_t claimed_us;                 /* when it last dialled; 0: never */
};

/* For raft_net_join.list: not 0 if this node's directory is empty. */
uint32_t bootstrap_question(struct node *node);

/* raft_driver_callbacks.newcomer. */
void bootstrap_answer(void *ctx, struct raft_net_newcomer *self);

/* A member at that address has dialled an earlier incarnation of this node. */
void bootstrap_note_claim(struct node *node, const char *address);

/*
 * Takes a reply to this node's join request, and bootstraps the cluster if it is time. True: there
 * is no cluster to join, and `why` says what this node is waiting for.
 */
bool bootstrap_note_reply(struct node *node, const struct raft_net_join_reply *reply,
                          struct text *why);

#endif
