/* SPDX-License-Identifier: MIT */
/*
 * tracker.h - the log index at which a scope last changed, from .raft/events.
 *
 * Revisions cannot tell: a deleted key has none, and a renamed one keeps its own. Consul keeps
 * tombstones for this; here each event goes into a change_tree.h. A *gap* in the events, as after
 * `compacted` and at the start, counts as a change of everything.
 *
 * The tracker may lag behind the mount but never leads it, unless the mount's log was replaced.
 *
 * Any thread. Several may read the events at once, since storing one again changes nothing.
 */
#ifndef RAFTFS_HTTP_CONSUL_TRACKER_H
#define RAFTFS_HTTP_CONSUL_TRACKER_H

#include "access/events.h"
#include "http/consul/change_tree.h"
#include "http/consul/scope.h"

struct change_marks tracker_marks(const struct scope *scope);

/* Forgets everything if a read has seen less of the log than tracker_newest() had before it. */
uint64_t tracker_newest(void);
void tracker_check_log(uint64_t newest, uint64_t read_index);

/* Opens the events after the stored ones. 0 or -errno. May block on the mount. */
int tracker_open(struct events *events, int root);

/* Stores the events that have arrived; of a flood, a part. 0 or -errno. May block on the mount. */
int tracker_read(struct events *events);

/*
 * Catches up with all that earlier reads have seen. A read can see a change just before its event
 * is there, so an empty read comes first: its barrier waits for that, unless it is `stale`.
 * Returns a refusal, or status 0 and the index of that read.
 */
struct reply tracker_sync(bool stale, uint64_t *log_index);

/* Refuses a scope whose events this user would not be shown. Else status 0. */
struct reply tracker_check_visible(const struct scope *scope);

#endif
