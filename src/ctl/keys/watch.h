/* SPDX-License-Identifier: MIT */
/* watch.h - a watch that starts in the past, and takes from elsewhere what the events lack. */
#ifndef RAFTFS_CTL_KEYS_WATCH_H
#define RAFTFS_CTL_KEYS_WATCH_H

#include "access/events.h"
#include "ctl/keys/route.h"

/*
 * Prints the changes on the route after *position, and advances that to what the node has applied.
 * Returns an exit status, and has reported a failure.
 */
typedef int watch_replay_fn(const struct ctl *ctl, const struct route *route, uint64_t *position);

/* Prints the changes after that index, or without `replay` from now on. Returns only with a
 * failure. */
int watch_from(const struct ctl *ctl, uint64_t index, watch_replay_fn *replay);

void watch_print_event(const struct event *event, bool json);

#endif
