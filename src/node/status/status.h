/* SPDX-License-Identifier: MIT */
/*
 * status.h - the texts of .status, .leader and .raft/members.
 *
 * Lines of `.status` are only ever added to, in this order, because scripts read them. Nothing here
 * waits for a disk or a quorum. Any thread.
 */
#ifndef RAFTFS_NODE_STATUS_H
#define RAFTFS_NODE_STATUS_H

#include <stddef.h>

#include "daemon/health_conditions.h"
#include "daemon/timeouts.h"
#include "node/repair/scrub_state.h"
#include "node/status/clock_skew.h"
#include "raft/driver/member_details.h"
#include "store/store.h"

/* What a text is made of: copies, taken by the caller. */
struct status_source {
    const struct raft_net_identity *identity;
    const struct raft_driver_status *raft;
    const struct member_details *details; /* of each of its members */
    const struct clock_skew *clocks;      /* likewise */
    const struct store_totals *store;
    struct store *replica; /* asked for its fingerprints behind earlier entries */
    uint64_t snapshot_index;
    uint64_t uptime_ms;
    uint32_t lock_lease_ms;
    const struct health *health;
    const char *history; /* recorder_state() */
    const char *access;  /* which peers are admitted (raft/net/keyring.h) */
    const char *consistency;
    bool falls_back;  /* reads are answered without a quorum */
    bool catching_up; /* progress_watch.h */
    uint8_t stalls;   /* enum raft_stall */
    struct timing_out timing_out;
    struct scrub_state scrub;
    uint64_t scrub_round; /* the last that was requested on this node; 0: none */
};

/* "leader", "follower", "candidate", "learner": the last is no voter. */
const char *status_role(const struct raft_driver_status *raft);

/* Bytes written to `out`, at most out_bytes - 1 and then a NUL. */
size_t status_format(const struct status_source *source, char *out, size_t out_bytes);

/* The lines about this node's scrubs, which are also the text of .raft/scrub. */
size_t status_scrub(const struct scrub_state *scrub, char *out, size_t out_bytes);

/* "NAME ADDRESS\n", or nothing while no leader is known. */
size_t status_leader(const struct raft_driver_status *raft, char *out, size_t out_bytes);

/* Member k of the configuration: its name, and "ADDRESS voter|nonvoter"; false: there is none. */
bool status_member(const struct raft_driver_status *raft, unsigned k, char *name, size_t name_bytes,
                   char *text, size_t text_bytes);

#endif
