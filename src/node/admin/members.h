/* SPDX-License-Identifier: MIT */
/*
 * members.h - changes of the cluster's members that were written to .raft/members.
 *
 * One order at a time is worked on, the oldest. Each turn compares what it wants with the
 * configuration, as of the order or later (freshness.h), and asks the leader for the next change
 * that is missing, until nothing is missing and all of it is committed. Asking twice is harmless,
 * so a lost question or a new leader costs a moment only.
 *
 * A member is known by the incarnation of its data directory, which only its own process can tell.
 * So before one is added, whoever listens at its address is asked to introduce itself; a node that
 * waits to join, under the name that was given, does. What is not carried out is reported.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_ADMIN_MEMBERS_H
#define RAFTFS_NODE_ADMIN_MEMBERS_H

#include "node/admin/admin_queue.h"
#include "node/requests/freshness.h"

struct members;

struct members *members_init(const struct contact *contact);
void members_close(struct members *members);

/*
 * Where orders are put, and taken back: BACKEND_ORDER_REMOVE, or BACKEND_ORDER_MEMBER or _ADD
 * with a text of words: an address (it has a colon), `voter` or `nonvoter`.
 */
struct admin_queue *members_queue(struct members *members);

/* This node, `self`, is no member any more: it can carry out nothing, and learn of nothing. */
void members_removed(struct members *members, const char *self);

/* Asks, and answers; returns the time at which to call again, or UINT64_MAX. */
uint64_t members_pump(struct members *members, struct raft_driver *driver,
                      struct freshness *freshness, uint64_t now_us);

/* raft_driver_callbacks.change_done. */
void members_change_done(struct members *members, uint64_t seq, enum raft_refusal refusal,
                         uint64_t now_us);

#endif
