/* SPDX-License-Identifier: MIT */
/*
 * probe.h - asks the other members of a stopped node whether their cluster still works.
 *
 * The node repeats its join request, which every release answers and which changes nothing for a
 * member. Only a leader accepts or rejects it, and a leader has a majority. Followers redirect, and
 * are asked again for as long as an election may take.
 *
 * Runs its own event loop on the calling thread, and does not listen.
 */
#ifndef RAFTFS_NODE_REPAIR_PROBE_H
#define RAFTFS_NODE_REPAIR_PROBE_H

#include "daemon/node_options.h"
#include "node/identity/datadir.h"

/* 0 if no leader answers. -EBUSY, with the reason in `why`, if one does or that is unknown. */
int probe_for_leader(const struct datadir *dir, struct keyring *keyring, char why[NODE_WHY_BYTES]);

#endif
