/* SPDX-License-Identifier: MIT */
/* rates.h - the rate and latency of writes, from two readings of .raft/metrics. Pure; any thread.
 */
#ifndef RAFTFS_HTTP_RATES_H
#define RAFTFS_HTTP_RATES_H

#include <stddef.h>

enum { RATES_BUCKETS = 64 };

struct counters {
    double uptime_s;
    double committed; /* log entries, of the whole cluster */
    double changes;   /* made on this node */
    double changes_s; /* the sum of their latencies */
    double clients;   /* connected to this member; 0 if it serves none */
    size_t buckets;
    double limit_s[RATES_BUCKETS];
    double within[RATES_BUCKETS]; /* cumulative */
};

struct rates {
    double entries_per_s;
    double changes_per_s;
    double mean_s; /* NAN without a change */
    double
        p99_s; /* the upper limit of its bucket; NAN without a change, or beyond the last limit */
};

/* Modifies the text. False: it lacks one of the metrics. */
bool rates_parse(char *text, struct counters *out);

/* False: the counters were reset in between. */
bool rates_between(const struct counters *before, const struct counters *after, struct rates *out);

#endif
