/* SPDX-License-Identifier: MIT */
/*
 * duplicate_rules.h - which instance of a peer is admitted: the rules of duplicate.c, without I/O.
 *
 * Pure; the loop's thread.
 */
#ifndef RAFTFS_RAFT_NET_DUPLICATE_RULES_H
#define RAFTFS_RAFT_NET_DUPLICATE_RULES_H

#include "raft/net/route.h"

/*
 * Whether the instance that connects from `address` with `boot_id` may be a duplicate, so that a
 * probe is needed. `known` is the boot ID that was admitted last. A boot ID of 0 is unknown.
 */
bool duplicate_is_possible(const struct net_route *route, uint64_t known, uint64_t boot_id,
                           const char *address);

/* The address to probe after `asked` (NULL: none yet) did not answer; NULL: there is no other. */
const char *duplicate_next_address(const struct net_route *route, const char *asked);

/* Whether the instance that answered the probe (`found`; 0: none) makes `boot_id` a duplicate. */
bool duplicate_is_found(uint64_t found, uint64_t boot_id);

#endif
