/* SPDX-License-Identifier: MIT */
/*
 * duplicate_rules.h - which start of a peer is let in: the rules of duplicate.c, without its
 * questions.
 *
 * Pure; the loop's thread.
 */
#ifndef RAFTFS_RAFT_NET_DUPLICATE_RULES_H
#define RAFTFS_RAFT_NET_DUPLICATE_RULES_H

#include "raft/net/route.h"

/*
 * Whether the start that greets from `address` may be another than the one that runs, so that this
 * must be asked first. `known`: the start that was let in last. 0: none, or one without a number.
 */
bool duplicate_is_possible(const struct net_route *route, uint64_t known, uint64_t boot_id,
                           const char *address);

/* Where to ask after `asked` (NULL: nowhere yet) had no answer; NULL: it runs nowhere else. */
const char *duplicate_next_address(const struct net_route *route, const char *asked);

/* Whether `found`, which answers (0: none does), keeps the start that greets out. */
bool duplicate_is_found(uint64_t found, uint64_t boot_id);

#endif
