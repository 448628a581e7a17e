/* SPDX-License-Identifier: MIT */
/*
 * rollback.h - detects a data directory that was rolled back: a restored copy, a VM snapshot, or a
 * disk that lied about a sync.
 *
 * Such a directory looks intact, but has lost acknowledgements and votes. There are two kinds of
 * evidence: what the core sees (core/amnesia.c), and a boot ID of this node that the cluster's
 * sessions know and DIR/identity does not. Peers send the last boot ID they know in the handshake,
 * so it arrives before any other message. A new boot ID is recorded only once the cluster has a
 * leader, that is, after those handshakes; otherwise a second start would hide the evidence. The
 * only voter leads without a handshake, so evidence may arrive later: gaps.h keeps it valid.
 *
 * A rolled-back node resynchronizes (damage.h). One that has committed entries which the leader
 * lacks does not, since it may hold their last copy.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_IDENTITY_ROLLBACK_H
#define RAFTFS_NODE_IDENTITY_ROLLBACK_H

#include "node/identity/boot_ids.h"
#include "node/identity/gaps.h"
#include "raft/raft.h"

struct node;

struct rollback {
    struct boot_ids boot_ids;
    uint64_t last_boot_id; /* before this one, as the directory knows it */
    struct gaps gaps;      /* including the one before this start; constant once loaded */
};

/* Loads the members' boot IDs from the store's sessions, before the core runs. */
int node_load_boot_ids(struct node *node); /* 0, or a negative errno with node.why */

/* Checks those that an installed snapshot has brought. */
void node_note_stored_boot_ids(struct node *node);

/* A session was opened. */
void node_note_boot_id(struct node *node, uint64_t incarnation, uint64_t boot_id);

/* raft_driver_callbacks.amnesia, known_boot_id and is_known_boot_id. */
void node_on_amnesia(void *ctx, enum raft_amnesia whose, uint64_t index);
uint64_t node_known_boot_id(void *ctx, raft_id peer);
bool node_is_known_boot_id(void *ctx, uint64_t boot_id);

#endif
