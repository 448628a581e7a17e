/* SPDX-License-Identifier: MIT */
/*
 * requests.h - the state of requests/: the queues in which this node's requests wait.
 *
 * None of them knows the node. node.c opens and closes them, and loop.c advances them.
 */
#ifndef RAFTFS_NODE_REQUESTS_REQUESTS_H
#define RAFTFS_NODE_REQUESTS_REQUESTS_H

#include "daemon/changes.h"
#include "load/bulk.h"
#include "node/requests/barriers.h"
#include "node/requests/disclaiming.h"
#include "node/requests/expiring.h"
#include "node/requests/forfeiting.h"
#include "node/requests/freshness.h"
#include "node/requests/leader_transfer.h"
#include "node/requests/leases.h"
#include "node/requests/lock_checks.h"
#include "node/requests/members.h"
#include "node/requests/overdue.h"
#include "node/requests/revoking.h"

struct requests {
    struct contact contact;
    struct changes *changes; /* NULL until the store is open */
    struct barriers *barriers;
    struct leases leases;
    struct lock_checks lock_checks;
    struct expiring expiring;
    struct overdue overdue;
    struct revoking revoking;
    struct forfeiting forfeiting;
    struct disclaiming disclaiming;
    struct freshness freshness;
    struct leader_transfer leader_transfer;
    struct members *members;
    struct small_changes small_changes; /* of all nodes, as they enter the log */
    bool is_throttled;                  /* as the leader has last asked (load/bulk.h) */
};

#endif
