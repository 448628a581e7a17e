/* SPDX-License-Identifier: MIT */
#include "disk/space.h"

#include "base/number.h"

enum {
    STORE_RESERVE_BYTES = 4 * SPACE_MIB, /* for deletes, and for writes that are no change */
    INSTALL_COPIES = 2,                  /* the snapshot's file and the WAL (snapshot/install.c) */
    EMPTY_MEMBER_BYTES = 84 * SPACE_MIB, /* what it needs to make its next segment */
    LARGEST_SHARE_BYTES = 1024 * SPACE_MIB,
    RECORDING_FREE_BYTES = 16 * SPACE_MIB,
    RECORDING_LEAD_BYTES = 8 * SPACE_MIB, /* before the next threshold; also the hysteresis */
    RECORDING_GROWTH_BYTES = 64 * SPACE_MIB,
    RECORDING_ROOM_LEAD_BYTES = 16 * SPACE_MIB, /* before keep_free refuses changes */
};

static uint64_t eighth_of(uint64_t disk_bytes, uint64_t least_bytes)
{
    return disk_bytes ? min_of(max_of(disk_bytes / 8, least_bytes), LARGEST_SHARE_BYTES)
                      : LARGEST_SHARE_BYTES;
}

bool space_disk_is_below(struct disk_space disk, uint64_t bytes)
{
    return disk.total_bytes > 0 && disk.total_bytes < bytes;
}

bool space_allows_start(struct disk_space disk)
{
    return disk.total_bytes == 0 || disk.free_bytes >= SPACE_MIB;
}

static int64_t beyond_reserve(int64_t available_bytes, bool has_reserves)
{
    return available_bytes - (has_reserves ? STORE_RESERVE_BYTES : SPACE_MIB);
}

/* A change is written twice, to the WAL and to the database, which cannot use the WAL's blocks. */
int64_t space_headroom(int64_t available_bytes, int64_t wal_unused_bytes, bool has_reserves,
                       bool *is_low)
{
    int64_t bytes = beyond_reserve(available_bytes, has_reserves);
    *is_low = bytes < SPACE_RETURN_BYTES;
    if (wal_unused_bytes > bytes)
        return bytes;
    return (bytes + (wal_unused_bytes > 0 ? wal_unused_bytes : 0)) / 2;
}

/* It leaves a headroom of SPACE_SNAPSHOT_BYTES. */
int64_t space_for_snapshot(int64_t available_bytes, int64_t wal_unused_bytes, bool has_reserves)
{
    uint64_t unused_bytes = wal_unused_bytes > 0 ? (uint64_t)wal_unused_bytes : 0;
    return beyond_reserve(available_bytes, has_reserves) - SPACE_SNAPSHOT_BYTES -
           (int64_t)excess_of(SPACE_SNAPSHOT_BYTES, unused_bytes);
}

bool space_allows_reserves(struct disk_space disk)
{
    return !space_disk_is_below(disk, 64 * SPACE_MIB);
}

uint64_t space_wal_share(struct disk_space disk)
{
    return disk.total_bytes ? disk.total_bytes / 16 : UINT64_MAX;
}

bool space_allows_wal(struct disk_space disk, uint64_t bytes)
{
    return disk.free_bytes / 4 >= bytes;
}

bool space_allows_ballast(struct disk_space disk, uint64_t bytes)
{
    return disk.free_bytes / 2 >= bytes;
}

uint64_t space_free_pages_kept(struct disk_space disk)
{
    return min_of(disk.total_bytes ? disk.free_bytes / 8 : UINT64_MAX, 16 * SPACE_MIB);
}

uint64_t space_log_share(uint64_t disk_bytes)
{
    return eighth_of(disk_bytes, 32 * SPACE_MIB);
}

/*
 * As much again stays free, for the store to apply it; on a small disk, the WAL's share. On the
 * smallest, a second segment would leave the store nothing, and one serves a few keys for long.
 */
bool space_allows_segment(struct disk_space disk, uint64_t bytes)
{
    uint64_t kept_bytes = space_disk_is_below(disk, SPACE_LEAST_DISK_BYTES)
                              ? bytes
                              : min_of(bytes, space_wal_share(disk));
    return disk.total_bytes == 0 || disk.free_bytes > bytes + kept_bytes;
}

bool space_is_cramped(struct disk_space disk, uint64_t segment_bytes)
{
    return space_disk_is_below(disk, 6 * segment_bytes);
}

bool space_allows_snapshot(struct disk_space disk, uint64_t tree_bytes)
{
    return disk.total_bytes == 0 || tree_bytes < disk.free_bytes;
}

uint64_t space_snapshot_need(uint64_t stored_bytes)
{
    return stored_bytes + min_of(stored_bytes / 4, 24 * SPACE_MIB);
}

/* The margin exceeds SPACE_COMPACT_BYTES, so that history goes before the log does. */
bool space_allows_history(struct disk_space disk, uint64_t tree_bytes, uint64_t newest_bytes)
{
    uint64_t margin_bytes = eighth_of(disk.total_bytes, 48 * SPACE_MIB);
    return disk.total_bytes == 0 ||
           disk.free_bytes >= margin_bytes + max_of(tree_bytes, newest_bytes);
}

bool space_allows_two_snapshots(struct disk_space disk, uint64_t bytes)
{
    return disk.total_bytes == 0 || disk.total_bytes >= bytes + EMPTY_MEMBER_BYTES;
}

/* A small one needs less, or a small disk would never have one again. */
bool space_surplus_is_ample(int64_t surplus, uint64_t stored_bytes)
{
    return surplus >= (int64_t)min_of(8 * stored_bytes, SPACE_RETURN_BYTES);
}

bool space_allows_following(struct disk_space disk, int64_t headroom, uint64_t segment_bytes,
                            uint64_t freed_bytes)
{
    disk.free_bytes += freed_bytes;
    return headroom >= SPACE_RESUME_BYTES - (int64_t)freed_bytes / 2 &&
           (space_is_cramped(disk, segment_bytes) || space_allows_segment(disk, segment_bytes));
}

static bool recording_fits(struct disk_space disk, const struct space_recording *r, uint64_t bytes)
{
    bool grows = bytes > r->limit_bytes;
    if (bytes < r->limit_bytes && bytes < r->file_bytes && bytes > disk.free_bytes / 2)
        return false; /* it shrinks by being copied */
    /* A limit far above the file's size takes no space yet. */
    uint64_t size_bytes = min_of(bytes, r->file_bytes + RECORDING_GROWTH_BYTES);
    if (size_bytes + (grows ? 3 : 1) * RECORDING_ROOM_LEAD_BYTES > r->room_bytes)
        return false;
    uint64_t snapshot_bytes = r->takes_snapshot && !grows ? 0 : r->tree_bytes;
    uint64_t lead_bytes = grows ? 2 * RECORDING_LEAD_BYTES : RECORDING_LEAD_BYTES;
    disk.free_bytes += r->file_bytes;
    return space_allows_history(disk, snapshot_bytes + lead_bytes + size_bytes, 0);
}

uint64_t space_recording_limit(struct disk_space disk, const struct space_recording *r)
{
    uint64_t bytes = r->wanted_bytes;
    if (disk.total_bytes == 0)
        return bytes;
    if (disk.free_bytes < RECORDING_FREE_BYTES + (r->limit_bytes ? 0 : RECORDING_LEAD_BYTES))
        return 0;
    while (bytes > SPACE_MIB && !recording_fits(disk, r, bytes))
        bytes = max_of(bytes / 2, SPACE_MIB);
    return bytes;
}

/* Small copies need less, so that a nearly full member still serves small volumes. */
static uint64_t copies_reserve(uint64_t bytes)
{
    return min_of(8 * bytes, SPACE_RETURN_BYTES);
}

uint64_t space_missing_to_copy(struct disk_space disk, uint64_t bytes, uint64_t other_bytes)
{
    uint64_t needed_bytes = bytes + copies_reserve(bytes + other_bytes);
    return disk.total_bytes ? excess_of(needed_bytes, disk.free_bytes) : 0;
}

bool space_allows_copies(struct disk_space disk, uint64_t bytes)
{
    return disk.total_bytes == 0 || disk.free_bytes >= copies_reserve(bytes) / 4 * 3;
}

uint64_t space_missing_to_install(uint64_t free_bytes, uint64_t snapshot_bytes)
{
    return excess_of(INSTALL_COPIES * snapshot_bytes + 8 * SPACE_MIB, free_bytes);
}

bool space_could_install(uint64_t disk_bytes, uint64_t snapshot_bytes)
{
    return snapshot_bytes <= disk_bytes / INSTALL_COPIES;
}

/* Beside the copies, the disk holds an older snapshot, the tree, both logs and the ballast. */
bool space_is_ample(uint64_t disk_bytes, uint64_t tree_bytes)
{
    return disk_bytes >= (INSTALL_COPIES + 2) * tree_bytes + 256 * SPACE_MIB;
}

bool space_allows_orphan(struct disk_space disk, uint64_t bytes)
{
    uint64_t reserve_bytes = min_of(disk.total_bytes / 4, SPACE_RETURN_BYTES);
    return disk.total_bytes == 0 || disk.free_bytes >= reserve_bytes + bytes;
}

/* Less the reserves of log and store, and at most what Debian 12's SQLite puts into one file. */
uint64_t space_writable(uint64_t free_bytes, uint64_t stored_bytes)
{
    return min_of(excess_of(free_bytes, 36 * SPACE_MIB),
                  excess_of((uint64_t)4 << 40, stored_bytes));
}
