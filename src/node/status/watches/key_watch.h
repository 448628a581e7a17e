/* SPDX-License-Identifier: MIT */
/*
 * key_watch.h - notices members that accept other cluster keys than this node.
 *
 * That is normal while the key is being changed. If it lasts, a step was forgotten on some member,
 * which may still admit a leaked key. The order of the keys does not count, and neither does a
 * member that is down, whose keys are unknown.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_KEY_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_KEY_WATCH_H

#include "raft/driver/member_details.h"

struct key_watch {
    uint64_t since_us; /* since when some member's keys have differed; 0: none do */
};

/* False if either is unknown (nullptr). */
bool key_watch_differ(const struct key_ids *a, const struct key_ids *b);

/* Call it about once a second. Returns whether keys have differed for ten minutes. */
bool key_watch_update(struct key_watch *watch, const struct key_ids *own,
                      const struct member_details *members, uint32_t count, uint64_t now_us);

#endif
