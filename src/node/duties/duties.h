/* SPDX-License-Identifier: MIT */
/*
 * duties.h - the state of duties/: the commands that a node proposes without being asked.
 *
 * None of them knows the node. node.c opens and closes them, and loop.c advances them.
 */
#ifndef RAFTFS_NODE_DUTIES_DUTIES_H
#define RAFTFS_NODE_DUTIES_DUTIES_H

#include "node/duties/delegation_disclaim.h"
#include "node/duties/delegation_return.h"
#include "node/duties/delegation_revoke.h"
#include "node/duties/file_expiry.h"
#include "node/duties/lock_lease_expiry.h"
#include "node/duties/rewrite_expiry.h"

struct duties {
    struct lock_lease_expiry leases;
    struct file_expiry files;
    struct rewrite_expiry rewrites;
    struct delegation_revoke revokes;
    struct delegation_return returns;
    struct delegation_disclaim disclaims;
};

#endif
