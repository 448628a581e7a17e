/* SPDX-License-Identifier: MIT */
/*
 * integrity.h - acts on evidence against this node's replica.
 *
 *     scrubber.c ---- mismatch ----+--> the store is suspect: neither served nor copied
 *     divergence.c -- outvoted ----+
 *     scrubber.c ---- corrupt page-+--> store_repair.c replaces it with a verified snapshot
 *
 * Until such a snapshot has arrived, the store is left as it is. A difference without a majority
 * only goes to the log and to `health:`.
 *
 * A scrub of the whole cluster travels in the members' reports: the node that was asked announces a
 * round until every reachable member has answered it.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REPAIR_INTEGRITY_H
#define RAFTFS_NODE_REPAIR_INTEGRITY_H

#include <stdatomic.h>

#include "node/repair/scrubber.h"
#include "node/repair/states.h"
#include "node/repair/verdict.h"

struct node;

struct integrity {
    enum replica_state state;
    struct scrubber *scrubber;
    atomic_bool news;        /* from the scrubber */
    enum scrub_result scrub; /* the last one acted on */
    struct verdict verdict;
    bool logged_difference;
    uint64_t reported_index; /* applied when the last report was made */
    uint64_t round;          /* of the last cluster-wide scrub requested here */
    bool announces;          /* that round, since not all members have answered it */
};

/* After verdict_load(). */
void node_open_integrity(struct node *node);

struct evidence node_evidence(const struct node *node);
struct replicas node_replicas(struct node *node, const struct raft_driver_status *raft);

/* Acts on a scrub's result, if there is a new one. */
void node_check_integrity(struct node *node);

/* A query or the applier has failed. A new bad page is reported to the other members. */
void node_note_failure(struct node *node, enum replica_event event);

/* Applying has stopped: the only member stays up for .raft/local. False: it is not alone. */
bool node_strand_if_alone(struct node *node);

/* A verified snapshot has replaced the store. */
void node_integrity_restored(struct node *node);

/* Has every member scrub its store, starting now. */
void node_scrub_cluster(struct node *node);

/* The fingerprint and the scrub in this node's report; raft_driver_callbacks.peer_report. */
void node_fill_report(struct node *node, struct raft_net_report *report);
void node_on_peer_report(void *ctx, raft_id from, const struct raft_net_report *report);

#endif
