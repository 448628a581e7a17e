/* SPDX-License-Identifier: MIT */
/*
 * dispatch.h - passes each event of the driver, the applier and the snapshots to the rooms that it
 * concerns.
 *
 * A folder calls only those below it. Whatever must reach a higher one comes through these tables.
 *
 * Thread: the loop's, unless the table's definition says otherwise.
 */
#ifndef RAFTFS_NODE_DISPATCH_H
#define RAFTFS_NODE_DISPATCH_H

#include "node/applier.h"
#include "node/snapshot/catchup.h"
#include "raft/driver/driver.h"

struct node;

struct raft_driver_callbacks dispatch_driver(struct node *node);
struct applier_options dispatch_applier(struct node *node);
extern const struct catchup_callbacks dispatch_catchup;

#endif
