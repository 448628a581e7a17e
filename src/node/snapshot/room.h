/* SPDX-License-Identifier: MIT */
/*
 * room.h - whether this node could take a snapshot, and whether its log must make room.
 *
 * A new member and a backup each need a snapshot, long after the disk has become too tight for one.
 * So the node checks in advance, and `health:` reports its own lack of room, and any voter's.
 * Older snapshots and the spare log (keep_free.h) count as free, since they give way.
 *
 * The log gives way early, so that the space is there when it is asked for. It stays if that would
 * not help: it is then the only way back for a member that is behind.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_ROOM_H
#define RAFTFS_NODE_SNAPSHOT_ROOM_H

#include "node/snapshot/snapshots.h"

/* Starts as zeroes. */
struct room {
    uint64_t missing_bytes; /* for a snapshot; 0: one fits */
    bool wants_log;         /* compaction_needs.wants_room */

    /* At the last check. */
    uint64_t checked_us;
    uint64_t stored_mib;
    uint64_t spare_bytes;
};

/* Call it often: it looks at the disk once a second, and when the node's own files have changed. */
void room_check(struct room *room, struct store *store, struct snapshots *snapshots,
                uint64_t spare_log_bytes, uint64_t now_us);

#endif
