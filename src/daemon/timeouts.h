/* SPDX-License-Identifier: MIT */
/*
 * timeouts.h - tells whether a node's changes or reads *time out*: for STALL_S none of that kind
 * has succeeded, and at least one has been given up, or would have been with the capped timeout.
 *
 * A stall (stall.h) moves the lead, so any progress beneath the requests excuses it. Nothing of
 * that sort excuses timeouts, since a program gains nothing from a busy link or disk. In turn they
 * are only reported, and decide nothing. Requests that wait for a lock or a rewrite are not
 * sampled.
 *
 * Timeouts end with the first success, or STALL_PAUSE_S after both the requests and the backlog
 * that they have met.
 *
 * Requests time out *partly* if a quarter of them, and at least five, have failed within
 * TIMEOUTS_WINDOW_S, with successes in between. One unbroken run of failures is an outage, which
 * is over with the first success. This ends after half a window without a failure, and only
 * `health:` shows it.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_DAEMON_TIMEOUTS_H
#define RAFTFS_DAEMON_TIMEOUTS_H

#include "base/text.h"
#include "daemon/stall.h"

enum { TIMEOUTS_WINDOW_S = 30 };

/* The requests of one kind that have ended in each of the last seconds, the current one first. */
struct outcomes {
    struct {
        uint64_t passed, failed;
    } ago[TIMEOUTS_WINDOW_S];
};

/* All zero at first. */
struct timeouts {
    struct stall changes, reads;
    struct outcomes recent_changes, recent_reads;
    bool logged;
};

struct timeouts_sample {
    struct stall_sample changes, reads;
    bool has_backlog; /* the node is busy with work that a new request would wait for */
};

/* At least once a second. */
void timeouts_observe(struct timeouts *timeouts, struct timeouts_sample sample, uint64_t now_us);

/* After timeouts_observe(): `health:` has a line that explains them, and that ends with them. */
void timeouts_excuse(struct timeouts *timeouts);

struct timing_out {
    bool changes, reads;
    bool partly;
};
struct timing_out timeouts_found(const struct timeouts *timeouts);

/* For `health:`: those, or if there are none, the kinds that time out partly. */
struct timing_out timeouts_worst(const struct timeouts *timeouts);

static inline bool timing_out_any(struct timing_out kinds)
{
    return kinds.changes || kinds.reads;
}

/* Adds the first sentence for `health:` and the log, if there are any. The cause is to follow. */
bool timing_out_describe(struct timing_out kinds, struct text *text);

/* Logs this line unless one is logged already; with NULL, that they have ended. */
void timeouts_log(struct timeouts *timeouts, const char *line);

#endif
