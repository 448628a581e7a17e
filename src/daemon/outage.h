/* SPDX-License-Identifier: MIT */
/*
 * outage.h - how long a node with consistency=fallback answers reads from its replica.
 *
 * The fallback begins when there has been no quorum for the timeout. It outlasts the quorum's
 * return, since the node may have much to fetch, and ends when a barrier passes. Meanwhile it is
 * suspended while the node has had a quorum for the timeout without any progress: a node that is
 * stuck must not serve stale data for ever.
 *
 * Pure. Thread: the loop's.
 */
#ifndef RAFTFS_DAEMON_OUTAGE_H
#define RAFTFS_DAEMON_OUTAGE_H

#include <stdint.h>

/* All 0: there is none. */
struct outage {
    bool has_begun;
    uint64_t stuck_us; /* spent with a quorum since the last progress */
};

enum outage_sample {
    OUTAGE_OVER,      /* a barrier has passed, or the replica is not fit to be served */
    OUTAGE_NO_QUORUM, /* for the timeout */
    OUTAGE_UNDECIDED, /* no quorum answers now, but one may soon */
    OUTAGE_ADVANCING, /* the node has fetched or applied something since the last sample */
    OUTAGE_STUCK,     /* it has not, although a quorum answers */
};

/* `elapsed_us`: since the last sample. */
void outage_observe(struct outage *outage, enum outage_sample sample, uint64_t elapsed_us);

bool outage_falls_back(const struct outage *outage, uint64_t timeout_us);

#endif
