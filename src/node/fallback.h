/* SPDX-License-Identifier: MIT */
/*
 * fallback.h - whether a member may answer reads from its replica (-o consistency=fallback).
 *
 * It samples the member for daemon/outage.h. Reads ask for no barrier during a fallback, so this
 * asks for a read index once a leader is back, and the fallback ends when that index is applied.
 *
 * The mount acts on the answer (fuse/request/fallback.h). Thread: the loop's.
 */
#ifndef RAFTFS_NODE_FALLBACK_H
#define RAFTFS_NODE_FALLBACK_H

#include "backend.h"
#include "daemon/outage.h"

struct node;

struct fallback {
    struct outage outage;
    uint64_t quorumless_us; /* when the quorum was last found lacking */
    uint64_t read_index;    /* the first one since; 0: none yet */

    /* As of the last sample. */
    uint64_t sampled_us;
    uint64_t passed; /* barriers */
    uint64_t applied_index;
    uint64_t transfers; /* vfs_transfers() */
};

/* Returns when to call again, or UINT64_MAX. */
uint64_t node_pump_fallback(struct node *node, uint64_t now_us);

enum backend_fallback node_fallback(struct node *node);

/* It is stuck in catching up: reads fail now, and are stale again once it advances. */
bool node_fallback_is_suspended(const struct node *node);

#endif
