/* SPDX-License-Identifier: MIT */
/*
 * space.h - the free-space policy: how a node divides its disk, and what it gives up first.
 *
 * Every size here is in *stored bytes*, which occupy the disk. The logical size of a file is never
 * one: a sparse file of 1 TiB stores nothing. A *tree size* is what a snapshot would take now
 * (store_tree_bytes()). *Headroom* is how many bytes of changes the store can still apply.
 *
 * As a disk fills, a node gives up in this order:
 *
 *     free space below the tree size + 1/8 of the disk + 8 MiB   the history of changes, to 1 MiB
 *     free space below the next snapshot + 1/8 of the disk    snapshots retained by -o keep
 *     free space below 48 MiB, or 6 times their size          copies of volumes for clients
 *     free space below 64 MiB, or 1/4 of a smaller disk       writes to removed files
 *     headroom below SPACE_RETURN_BYTES                       SQLite's free pages, at once
 *     headroom below SPACE_COMPACT_BYTES                      all but the newest of the Raft log
 *     free space below 16 MiB                                 the rest of the history of changes
 *     headroom below SPACE_SNAPSHOT_BYTES                     a snapshot that is being taken
 *     headroom below SPACE_FULL_BYTES                         changes other than deletes
 *     the same, or no next log segment, for 2 s               the last snapshots, if that helps
 *     headroom below SPACE_PACKED_BYTES                       appending to the Raft log
 *
 * For the first two, copies of volumes count as free space: they only borrow it.
 *
 * A voter must be able to take a snapshot, or no member could join. Its *surplus* is the space that
 * one would leave (snapshot_surplus()). Below SPACE_COMPACT_BYTES the node gives up its older
 * log, and when a snapshot is asked for, the older snapshots too: each only if one then fits.
 *
 * The callers measure (disk_space()) and act; this module only decides. A disk whose size is 0 has
 * not reported one, and counts as large enough.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_DISK_SPACE_H
#define RAFTFS_DISK_SPACE_H

#include <stdint.h>

#include "disk/file.h"

enum {
    SPACE_MIB = 1024 * 1024,

    /* Thresholds of headroom. */
    SPACE_RETURN_BYTES = 64 * SPACE_MIB, /* more than the Raft log needs for its segments */
    SPACE_COMPACT_BYTES = 32 * SPACE_MIB,
    SPACE_SNAPSHOT_BYTES = 8 * SPACE_MIB,
    SPACE_FULL_BYTES = 4 * SPACE_MIB,
    SPACE_RESUME_BYTES = 6 * SPACE_MIB,        /* ends "full" */
    SPACE_NEARLY_PACKED_BYTES = 4 * SPACE_MIB, /* keeps space for what was forwarded already */
    SPACE_PACKED_BYTES = 2 * SPACE_MIB,

    /* Sizes of a member's disk. */
    SPACE_LEAST_DISK_BYTES = 48 * SPACE_MIB,  /* two segments, and the headroom that ends "full" */
    SPACE_USABLE_DISK_BYTES = 96 * SPACE_MIB, /* also a third, a ballast and a small snapshot */
};

/* Whether the disk's size is known, and below `bytes`. */
bool space_disk_is_below(struct disk_space disk, uint64_t bytes);

/* Whether a node can create the small files of a start. */
bool space_allows_start(struct disk_space disk);

/* ---- The store ---- */

/*
 * The headroom, if `available_bytes` are free or in the ballast and not owed to a checkpoint, and
 * the WAL has `wal_unused_bytes` preallocated. *is_low: free pages should be returned now.
 */
int64_t space_headroom(int64_t available_bytes, int64_t wal_unused_bytes, bool has_reserves,
                       bool *is_low);

/* How much of `available_bytes` a snapshot may take before it is abandoned; may be negative. */
int64_t space_for_snapshot(int64_t available_bytes, int64_t wal_unused_bytes, bool has_reserves);

/* Whether a member's store may keep its ballast and its full reserve beside two log segments. */
bool space_allows_reserves(struct disk_space disk);

/* The WAL's share of the disk. */
uint64_t space_wal_share(struct disk_space disk);

/* Whether the WAL may be preallocated to this size. The rest is left to the Raft log. */
bool space_allows_wal(struct disk_space disk, uint64_t bytes);

/* Whether the ballast may grow by this much. */
bool space_allows_ballast(struct disk_space disk, uint64_t bytes);

/* How much of SQLite's free pages stays allocated, ready for writers. */
uint64_t space_free_pages_kept(struct disk_space disk);

/* ---- The Raft log ---- */

/* Beyond this size the log is compacted without waiting for snapshots or members. */
uint64_t space_log_share(uint64_t disk_bytes);

/* Whether a segment may be preallocated. */
bool space_allows_segment(struct disk_space disk, uint64_t bytes);

/* Whether the log must make do with two segments of this size. */
bool space_is_cramped(struct disk_space disk, uint64_t segment_bytes);

/* ---- Snapshots ---- */

/* Whether it is worth starting one. */
bool space_allows_snapshot(struct disk_space disk, uint64_t tree_bytes);

/* What one needs at most, with a margin for the changes and the log's next segment meanwhile. */
uint64_t space_snapshot_need(uint64_t stored_bytes);

/* Whether those retained by -o keep may all stay. */
bool space_allows_history(struct disk_space disk, uint64_t tree_bytes, uint64_t newest_bytes);

/* Whether two of this total size leave a member enough to go on once its tree is deleted. */
bool space_allows_two_snapshots(struct disk_space disk, uint64_t bytes);

/* Whether one with this surplus leaves the log and the WAL the space to grow, so that it can stay.
 */
bool space_surplus_is_ample(int64_t surplus, uint64_t stored_bytes);

/* Whether a full node with this headroom could accept entries again once so much is freed. */
bool space_allows_following(struct disk_space disk, int64_t headroom, uint64_t segment_bytes,
                            uint64_t freed_bytes);

/* How much must be freed before one can be received and installed. */
uint64_t space_missing_to_install(uint64_t free_bytes, uint64_t snapshot_bytes);

/* Whether a disk of this size could install one, after evicting all else. */
bool space_could_install(uint64_t disk_bytes, uint64_t snapshot_bytes);

/* Whether a disk of this size can install one and evict nothing. */
bool space_is_ample(uint64_t disk_bytes, uint64_t tree_bytes);

/* ---- The history of changes ---- */

struct space_recording {
    uint64_t wanted_bytes; /* -o history */
    uint64_t limit_bytes;  /* so far */
    uint64_t file_bytes;
    uint64_t tree_bytes;
    uint64_t room_bytes; /* that -o keep_free leaves for it and for changes */
    bool takes_snapshot; /* which is using the space that is otherwise kept free for it */
};

/* Its limit from now on: the wanted one, halved until it fits. 0: the node can keep none. */
uint64_t space_recording_limit(struct disk_space disk, const struct space_recording *recording);

/* ---- Copies of volumes, for clients ---- */

/* How much must be freed before one is made, beside `other_bytes` of them. */
uint64_t space_missing_to_copy(struct disk_space disk, uint64_t bytes, uint64_t other_bytes);

/* Whether this much of them may stay. */
bool space_allows_copies(struct disk_space disk, uint64_t bytes);

/* ---- Users ---- */

/* Whether this much may be written to a removed file, which takes space on this node alone. */
bool space_allows_orphan(struct disk_space disk, uint64_t bytes);

/* What df(1) shows as available, where the store occupies `stored_bytes`. */
uint64_t space_writable(uint64_t free_bytes, uint64_t stored_bytes);

#endif
