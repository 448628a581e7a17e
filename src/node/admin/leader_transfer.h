/* SPDX-License-Identifier: MIT */
/*
 * leader_transfer.h - leadership to the member that was named in .leader.
 *
 * The leader is asked, again and again, until this node hears the named member lead. Proposals
 * wait meanwhile and fail no one: the leader refuses them before they are appended, and they go to
 * its successor.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_ADMIN_LEADER_TRANSFER_H
#define RAFTFS_NODE_ADMIN_LEADER_TRANSFER_H

#include "node/admin/admin_queue.h"
#include "node/requests/freshness.h"

struct leader_transfer {
    struct admin_queue orders; /* order->name is the member's */
    uint64_t ask_at_us;
};

/* Asks, and answers; returns the time at which to call again, or UINT64_MAX. */
uint64_t leader_transfer_pump(struct leader_transfer *leader_transfer, struct raft_driver *driver,
                              struct freshness *freshness, uint64_t now_us);

#endif
