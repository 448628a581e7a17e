/* SPDX-License-Identifier: MIT */
/*
 * retention.h - which snapshots stay once there is a newer one.
 *
 * The newest SNAPSHOT_KEPT do. With -o keep, so does the first one of each of the last so many
 * hours, days and weeks (in UTC, weeks from Monday on) that have any. What counts is the snapshots,
 * not how long ago they were taken: a clock that jumps, or a node that was down, removes none.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_RETENTION_H
#define RAFTFS_STORE_SNAPSHOT_RETENTION_H

#include <stdbool.h>

#include "store/snapshot/snapshot.h"

enum { RETENTION_HOURS, RETENTION_DAYS, RETENTION_WEEKS, RETENTION_UNITS };

/* Of which there are fewer than SNAPSHOT_MOST_LISTED. */
enum { RETENTION_MAX_PERIODS = 200 };

struct retention {
    uint32_t periods[RETENTION_UNITS]; /* all 0: only the newest stay */
};

/* As in "24h+7d+4w", each unit once at most. False: it makes no sense. */
bool retention_parse(struct retention *retention, const char *text);

bool retention_any(const struct retention *retention);

/* The number of the shortest of these periods in which the time lies. */
int64_t retention_period(const struct retention *retention, int64_t time_ns);

/*
 * Removes from `dir` what need not stay of all that are there, newest first; the others close up.
 * Returns their number. `again`: the newest has taken the place of one of the same state, so nobody
 * compares the two, and without -o keep all that is older gives its room back.
 */
int retention_prune(const struct retention *retention, const char *dir, struct snapshot *all,
                    int count, bool again);

#endif
