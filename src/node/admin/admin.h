/* SPDX-License-Identifier: MIT */
/*
 * admin.h - the state of admin/: the admin requests that change Raft's members or its leader.
 *
 * Neither part knows the node. node.c opens and closes them, and loop.c advances them.
 */
#ifndef RAFTFS_NODE_ADMIN_ADMIN_H
#define RAFTFS_NODE_ADMIN_ADMIN_H

#include "node/admin/leader_transfer.h"
#include "node/admin/members.h"

struct admin {
    struct leader_transfer leader_transfer;
    struct members *members;
};

#endif
