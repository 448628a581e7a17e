/* SPDX-License-Identifier: MIT */
/*
 * joining.h - makes this node, or its new address, known to the cluster.
 *
 * The request is repeated until the node is a member under its address. A refusal ends the node,
 * except after a restart in place: programs use its mount, and a reread can correct its options.
 * A new node is one only when it has applied a configuration that names it (belonging.h).
 *
 * A member that is recorded under its address, at its start or later, goes on to *watch* the
 * addresses of -join with the same request:
 *
 *  - for one round, to notice another cluster there;
 *  - for as long as it is its cluster's only member, for the same reason; and
 *  - until a leader answers, while a member is unreachable and may have moved. If all have, a
 * member there may know no new address, and no member its own.
 *
 * Threads: the one that starts the node; the answers arrive on the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_JOINING_H
#define RAFTFS_NODE_IDENTITY_JOINING_H

#include <pthread.h>

#include "node/identity/datadir.h"
#include "raft/driver/driver.h"

struct node;

enum { JOINING_REASON_BYTES = 768, JOINING_WHY_BYTES = JOINING_REASON_BYTES + 256 };

struct joining {
    pthread_mutex_t lock; /* guards the four below */
    pthread_cond_t answered;
    int status;                     /* -1: no answer yet; else enum raft_net_join_status */
    bool heard;                     /* `why` needs no advice added */
    char why[JOINING_REASON_BYTES]; /* of the last answer, or of bootstrap.h */
    char other_cluster_at[RAFT_ADDRESS_BYTES]; /* in the last round; empty: none was met */
    uint64_t reported_us;
    bool leader_answered; /* since it began to watch */
    bool no_cluster;      /* by the last round, so `why` is bootstrap.h's */
    bool outlives_refusal;
    struct node *node;
    struct raft_driver *driver;
    const char *join; /* the option, which outlives this; NULL: not given */
    struct raft_net_join request;
};

void joining_init(struct joining *joining);
void joining_close(struct joining *joining);

/*
 * Asks at the addresses of -join and at the members on file and in the log; false: there is nothing
 * to ask, or no address. Call it before the loop's thread runs.
 */
bool joining_start(struct joining *joining, struct node *node, bool in_place);

/* The members may have changed. The loop. */
void joining_note_members(struct joining *joining, uint32_t member_count);

/* Why this node is not let in yet, and what to do. Any thread. */
void joining_why(struct joining *joining, char out[JOINING_WHY_BYTES]);

/* The address of -join at which another cluster runs; empty: at none. Any thread. */
void joining_other_cluster(struct joining *joining, char out[RAFT_ADDRESS_BYTES]);

/* Waits a few seconds for the first answer. */
void joining_await_answer(struct joining *joining);

/* Whether the last answer was a refusal: -EEXIST with `why`, or 0. Any thread. */
int joining_check_refusal(struct joining *joining, char why[RAFT_DRIVER_WHY_BYTES]);

#endif
