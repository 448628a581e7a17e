/* SPDX-License-Identifier: MIT */
/*
 * delegation_return.h - a node without a mount returns the delegations that an earlier daemon has
 * left (store/apply/delegation.h). A mount does that itself (fuse/buffer/delegation.h). The leader
 * would never revoke them, since the node is not silent, and their volumes would stay blocked. It
 * waits for its session, since the store may be behind until then.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_DUTIES_DELEGATION_RETURN_H
#define RAFTFS_NODE_DUTIES_DELEGATION_RETURN_H

#include "daemon/changes.h"
#include "store/store.h"

/* All zero at first. */
struct delegation_return {
    uint64_t version;  /* a store_buffering_version() at which the node had no delegation */
    uint64_t retry_us; /* after a RETURN has failed */
    uint64_t reported; /* the number of the delegation that the log has last told of */
    bool is_sent;
    struct backend_change change;
};

/* Once per loop iteration, unless the node has a mount point; returns when to call again. */
uint64_t delegation_return_pump(struct delegation_return *duty, struct store *store,
                                struct changes *changes, uint64_t now_us);

/* Before `changes` is closed. */
void delegation_return_close(struct delegation_return *duty, struct changes *changes);

#endif
