/* SPDX-License-Identifier: MIT */
#include "node/snapshot/room.h"

#include "base/number.h"
#include "disk/keep_free.h"
#include "disk/space.h"

enum {
    EVERY_US = 1000 * 1000,
    KEEP_FREE_LEAD_BYTES = 64 * SPACE_MIB, /* the log can be cut only after a checkpoint */
    HYSTERESIS_BYTES = 8 * SPACE_MIB,
};

void room_check(struct room *r, struct store *store, struct snapshots *snapshots,
                uint64_t spare_log_bytes, uint64_t now_us)
{
    uint64_t stored_bytes = store_stored_bytes(store), snapshot_bytes = snapshots_bytes(snapshots);
    keep_free_set_spare(KEEP_FREE_LOG, spare_log_bytes);
    if (now_us < r->checked_us + EVERY_US && stored_bytes / SPACE_MIB == r->stored_mib &&
        spare_log_bytes + snapshot_bytes == r->spare_bytes)
        return;
    r->checked_us = now_us;
    r->stored_mib = stored_bytes / SPACE_MIB;
    r->spare_bytes = spare_log_bytes + snapshot_bytes;
    uint64_t held_bytes = browser_held_bytes(snapshots_browser(snapshots), NULL);
    int64_t surplus = snapshot_surplus(store) + (int64_t)excess_of(snapshot_bytes, held_bytes);
    int64_t at_best = surplus + (int64_t)spare_log_bytes;
    r->wants_log = keep_free_room(KEEP_FREE_LOG) < KEEP_FREE_LEAD_BYTES;
    if (snapshots_is_taking(snapshots))
        return; /* its file takes the room in question */
    r->wants_log |= surplus < SPACE_COMPACT_BYTES && at_best >= 0;
    if (r->missing_bytes)
        at_best -= (int64_t)min_of(stored_bytes / 8, HYSTERESIS_BYTES);
    r->missing_bytes = at_best < 0 ? (uint64_t)-at_best : 0;
}
