/* SPDX-License-Identifier: MIT */
/*
 * stall_text.h - describes stalls (progress_watch.h) and timeouts (timeout_watch.h) for `health:`
 * and the log: the cause if it is known, else the symptom, and what to do. Pure; any thread.
 */
#ifndef RAFTFS_NODE_STATUS_STALL_TEXT_H
#define RAFTFS_NODE_STATUS_STALL_TEXT_H

#include "base/text.h"
#include "daemon/health_conditions.h"
#include "daemon/timeouts.h"
#include "raft/driver/member_details.h"

enum bottleneck { BOTTLENECK_OTHERS, BOTTLENECK_LINK, BOTTLENECK_DISK, BOTTLENECKS };

struct stall_facts {
    raft_id self;
    const struct raft_driver_status *raft;
    const struct member_details *details; /* of each of its members; NULL: no stall is known */
    const char *data_dir;
    int apply_error; /* applier_error() */
    bool resigned;   /* lately, because its entries did not reach a majority */
    struct timing_out timing_out;
    enum bottleneck bottleneck; /* of those */
};

extern const char stall_resigned_text[];

/* Whether this node itself has a stall, or has just stepped down for one. */
bool stall_is_own(const struct stall_facts *facts);

/* Two checks (daemon/health_conditions.h): of this node's applying, and of all else. */
enum health_condition stall_add_applying(const struct stall_facts *facts, struct text *text);
enum health_condition stall_add_other(const struct stall_facts *facts, struct text *text);

/* Adds that this node's requests time out, and what is slow. False: they do not. */
bool stall_add_timeouts(const struct stall_facts *facts, struct text *text);

/* After the names of the members that are down: why a node that reaches a majority has no leader.
 */
bool stall_add_cut_link(const struct raft_driver_status *raft, struct text *text);

#endif
