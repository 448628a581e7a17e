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
#include "node/requests/freshness.h"
#include "node/requests/lock_checks.h"

struct requests {
    struct contact contact;
    struct changes *changes; /* NULL until the store is open */
    struct barriers *barriers;
    struct lock_checks lock_checks;
    struct freshness freshness;
    struct small_changes small_changes; /* of all nodes, as they enter the log */
    bool is_throttled;                  /* as the leader has last asked (load/bulk.h) */
};

#endif
