/* SPDX-License-Identifier: MIT */
/*
 * recall_watch.h - finds the volumes that stay blocked: their delegation was recalled 10 s ago, and
 * is still running (store/apply/delegation.h). Each member's store shows that.
 *
 * One is watched at a time. Time without a leader does not count.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_RECALL_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_RECALL_WATCH_H

#include "store/store.h"

/* All zero at first. */
struct recall_watch {
    struct store_delegation watched; /* number 0: none is recalled */
    uint64_t since_us;
    uint64_t version; /* store_buffering_version(), as of which that is */
};

/* In each iteration of the loop. */
void recall_watch_pump(struct recall_watch *watch, struct store *store, bool has_leader,
                       uint64_t now_us);

/* NULL: no volume is blocked. */
const struct store_delegation *recall_watch_blocked(const struct recall_watch *watch,
                                                    uint64_t now_us);

#endif
