/* SPDX-License-Identifier: MIT */
/*
 * retention.h - the retention policy for snapshots.
 *
 * The newest SNAPSHOT_KEPT are retained. With -o keep, so is the first snapshot of each of the last
 * N hours, days and weeks (in UTC; weeks start on Monday) that have one. Only periods with
 * snapshots count, so neither a clock jump nor downtime removes any.
 *
 * Of those for a restore, the newest is retained. They count for none of the rules above.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_RETENTION_H
#define RAFTFS_STORE_SNAPSHOT_RETENTION_H

#include "store/snapshot/snapshot.h"

enum { RETENTION_HOURS, RETENTION_DAYS, RETENTION_WEEKS, RETENTION_UNITS };

/* Less than SNAPSHOT_MOST_LISTED. */
enum { RETENTION_MAX_PERIODS = 200 };

struct retention {
    uint32_t periods[RETENTION_UNITS]; /* all 0: only the newest stay */
};

/* Parses "24h+7d+4w", with each unit at most once. False if it is invalid. */
bool retention_parse(struct retention *retention, const char *text);

bool retention_any(const struct retention *retention);

/* The ordinal of the period that contains the time, in the shortest unit in use. */
int64_t retention_period(const struct retention *retention, int64_t time_ns);

/* How many of a list's first ones are ordinary (snapshot_list()). */
int retention_count_ordinary(const struct snapshot *all, int count);

/*
 * Deletes from `dir` the snapshots in `all` (newest first) that are not retained, compacts the
 * array, and returns its new length. `again`: the newest has replaced a snapshot of the same state,
 * so the two are not compared, and without -o keep all older ones are deleted.
 */
int retention_prune(const struct retention *retention, const char *dir, struct snapshot *all,
                    int count, bool again);

#endif
