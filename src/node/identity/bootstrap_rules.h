/* SPDX-License-Identifier: MIT */
/*
 * bootstrap_rules.h - decides whether a node with an empty directory creates a cluster.
 *
 * Such a node asks every address of every name in -join, its own too, in rounds. Only an explicit
 * answer counts as empty (struct raft_net_newcomer): a member and a node that is starting or being
 * repaired give none. A round is *clear* if all its nodes are empty, have the same options and
 * different names, and none is claimed by a cluster. The *founder* creates the cluster once the
 * nodes of a clear round agree on it, and the same incarnations have been found for a second that
 * all have in common. A directory cannot become empty again under its incarnation, so all were
 * empty at the same time. And a cluster that lives on at other addresses has had time to claim its
 * wiped members.
 *
 * With -bootstrap, each name must lead to one node. An address that does not answer is ignored only
 * if it is on that node's host, or of a family on which that node does not listen. The founder is
 * the node at the first name, and all must confirm that, since names resolve differently on
 * different hosts.
 *
 * With -bootstrap-expect N, a round needs N nodes, and an answer from every address of the families
 * on which the asking node listens. Each node may find other nodes, and others in each round:
 *
 *  1. A node that is the voter with the lowest ID in its own clear round draws a random *ballot*.
 *     It abandons that ballot, for ever, when this is no longer so or it restarts.
 *  2. A node that finds a ballot at the voter with the lowest ID *pledges* itself to it. It stores
 *     that before it says so, and is released only by an answer of that founder without the ballot.
 *  3. It is *ready* if all nodes of its own clear round have pledged themselves to the same ballot.
 *  4. The founder creates the cluster when all nodes of its round are ready.
 *
 * The founder of a cluster never answers as empty again, so its pledges last. Hence two clusters
 * share no node, and no node of one had a node of the other in the round that made it ready.
 *
 * The cluster's ID is the founder's incarnation. Others record it when they are first dialled,
 * which may be before the first entry is durable. After a crash in between, they still count as
 * empty for this founder, and for no other.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_NODE_IDENTITY_BOOTSTRAP_RULES_H
#define RAFTFS_NODE_IDENTITY_BOOTSTRAP_RULES_H

#include "base/text.h"
#include "raft/net/net.h"

struct bootstrap_pledge {
    uint64_t ballot; /* 0: there is no pledge */
    raft_id founder;
    char name[RAFT_NAME_BYTES]; /* the founder's */
};

/* A node with an empty directory. */
struct bootstrap_node {
    /* Set by the caller: */
    raft_id id;
    uint64_t cluster; /* that its directory has recorded, or 0 */
    uint32_t list;    /* a hash of -join */
    bool bootstraps;  /* with either option */
    uint8_t expect;   /* -bootstrap-expect, or 0 */
    bool claimed;

    /* Set by bootstrap_decide(). The caller stores a pledge to another node before it answers. */
    struct bootstrap_pledge pledge;
    bool ready;
    raft_id first;     /* with -bootstrap: the node at the first name, or 0 */
    uint64_t found;    /* the sum of the IDs in the last round, if that was clear; else 0 */
    uint64_t since_us; /* the end of the first round that found these */
};

enum bootstrap_verdict {
    BOOTSTRAP_JOIN,   /* there is a cluster, or there may be one */
    BOOTSTRAP_WAIT,   /* there is none to join; `why` says what is missing */
    BOOTSTRAP_CREATE, /* of bootstrap_members() */
};

/* Takes a round. `random` is not 0, and was never given before. */
enum bootstrap_verdict bootstrap_decide(struct bootstrap_node *node,
                                        const struct raft_net_round *round, uint64_t random,
                                        struct text *why);

/* Fills in the part of the node's answer that these rules determine. */
void bootstrap_describe(const struct bootstrap_node *node, struct raft_net_newcomer *answer);

/* Adds the round's nodes to an empty `config`, the founder first, and lowers its level to theirs.
 */
void bootstrap_members(raft_id founder, const struct raft_net_round *round,
                       struct raft_config *config);

#endif
