/* SPDX-License-Identifier: MIT */
/*
 * survey.h - the text of .raft/connections: the clients that are connected to each member.
 *
 * A survey asks every member, this one included. The member's server thread lists its
 * connections at that moment, so nothing is kept or sent between reads. A member that is down,
 * or has not answered within the capped timeout, is named instead:
 *
 *     NAME ADDRESS member=MEMBER lag=N version=TEXT
 *     unknown: MEMBER
 *
 * Requests and replies are notes (raft_net_note()): u8 kind, u64 token, and in a reply the
 * lines. Every node has this part, also without -client-addr.
 *
 * Thread: the node's loop.
 */
#ifndef RAFTFS_NODE_CLIENTS_SURVEY_H
#define RAFTFS_NODE_CLIENTS_SURVEY_H

#include "backend.h"
#include "raft/raft.h"

struct node;

/* Carries out BACKEND_ORDER_CONNECTIONS. */
void survey_start(struct node *node, struct backend_order *order);
void survey_cancel(struct node *node, struct backend_order *order);

/* Ignores notes of other kinds. */
void survey_take_note(struct node *node, raft_id from, const uint8_t *data, size_t bytes);

/* Asks, and completes the surveys that are done; returns when to call again, or UINT64_MAX. */
uint64_t survey_pump(struct node *node, uint64_t now_us);

#endif
