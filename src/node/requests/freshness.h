/* SPDX-License-Identifier: MIT */
/*
 * freshness.h - bounds the staleness of this node's view of the cluster.
 *
 * A lagging or partitioned member cannot tell that its configuration and leader are out of date. So
 * an admin request is compared with them only after a linearizable read that began after the
 * request has completed, and the log holds all that was committed by then.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REQUESTS_FRESHNESS_H
#define RAFTFS_NODE_REQUESTS_FRESHNESS_H

#include "raft/driver/driver.h"

struct freshness {
    uint64_t next_token;
    uint64_t token; /* of the read in flight; 0: none */
    uint64_t asked_us;
    uint64_t as_of_us; /* the view is at least this recent, */
    uint64_t index;    /* once the commit index has reached this */
};

void freshness_init(struct freshness *freshness);

/* Whether `status` is at least as recent as since_us. */
bool freshness_covers(const struct freshness *freshness, const struct raft_driver_status *status,
                      uint64_t since_us);

/* Starts a read unless one is in flight; returns when to check again. */
uint64_t freshness_renew(struct freshness *freshness, struct raft_driver *driver, uint64_t now_us);

/* Call from raft_driver_callbacks.read_done. Ignores the tokens of other reads. */
void freshness_read_done(struct freshness *freshness, uint64_t token, uint64_t index, bool ok);

#endif
