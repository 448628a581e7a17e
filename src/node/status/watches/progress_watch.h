/* SPDX-License-Identifier: MIT */
/*
 * progress_watch.h - finds out whether this node's work advances, whatever the cause if it does
 * not.
 *
 * A few times a second it samples changes, reads, applying and, on the leader, commits and
 * housekeeping (daemon/stall.h). It tells the core, which tells the leader or gives up leadership
 * (raft/core/stall.c), and it logs the beginning and the end of a stall.
 *
 * Slow is not stalled. Applying advances while its thread computes or the store's files are being
 * written. Changes and reads advance while a large message is in transit, or a backlog is being
 * applied. They are not judged while the node lacks a leader or needs a snapshot, since `health:`
 * has lines for those. Requests that time out although their work advances are timeout_watch.h's.
 *
 * A follower is *catching up* after a start, and from when it needs a snapshot, until it has a
 * session and has applied what the leader last reported as applied. Later lag does not count. The
 * other members hear of it at once, since it may not be safe to stop one of them meanwhile.
 *
 * An idle cluster writes nothing for this. Only if a member says that a large proposal was lost
 * does the leader propose a *commit probe*, a large command without effect: if that does not
 * commit, or does not reach that member, the core knows whose link is at fault.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_STATUS_WATCHES_PROGRESS_WATCH_H
#define RAFTFS_NODE_STATUS_WATCHES_PROGRESS_WATCH_H

#include "backend.h"
#include "daemon/stall.h"
#include "node/status/stall_text.h"

struct node;

/* All zero at first. */
struct progress_watch {
    struct stall changes, reads, queries, applying, commits, expiry, leases;
    uint64_t sampled_us;
    uint64_t commit_index; /* at that time */
    uint64_t cpu_us;       /* applier_cpu_us() when applying last advanced */

    bool caught_up;
    uint8_t members;       /* raft_driver_progress.stalls, as last announced */
    uint64_t resignations; /* that are logged */
    uint64_t resigned_us;  /* when it last stepped down for its link; 0: never */

    struct backend_change probe; /* is pending while it has a command */
    uint64_t probed_us;
};

/* In each iteration of the loop, before changes_pump(). The net's tick makes sure that there are.
 */
void progress_watch_pump(struct node *node, uint64_t now_us);

/* Before `changes` is closed. */
void progress_watch_close(struct node *node);

struct stall_facts progress_watch_facts(struct node *node, const struct raft_driver_status *raft,
                                        const struct member_details *details);

/* What `stalled:` and the metric show: its own stalls, and the leader's if that cannot commit. */
uint8_t progress_watch_stalls(struct node *node, const struct raft_driver_status *raft);

#endif
