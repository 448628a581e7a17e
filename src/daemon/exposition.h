/* SPDX-License-Identifier: MIT */
/*
 * exposition.h - writes Prometheus' text format, and the metrics and lines of .status that members
 * and clients both have. Those have one definition, so raftfsctl and alerts work on both.
 *
 * Names are given without the prefix raftfs_. Any thread.
 */
#ifndef RAFTFS_DAEMON_EXPOSITION_H
#define RAFTFS_DAEMON_EXPOSITION_H

#include <stdint.h>

#include "base/text.h"
#include "daemon/health_conditions.h"
#include "daemon/timeouts.h"

struct op_stats;

struct metrics_page {
    struct text text;
    const char *labels; /* of each sample */
};

/* The lines HELP and TYPE, which precede a metric's samples. */
void metric_begin(struct metrics_page *p, const char *name, const char *type, const char *help);

/* A sample with one more label. */
void metric_add_labelled(struct metrics_page *p, const char *name, const char *label,
                         const char *is, uint64_t value);

/* A whole gauge, in seconds. */
void metric_add_duration(struct metrics_page *p, const char *name, const char *help, uint64_t ms);

/* A whole metric with one sample. */
struct metric_number {
    const char *name;
    const char *type;
    const char *help;
    uint64_t value;
};
void metric_add_numbers(struct metrics_page *p, const struct metric_number *numbers, size_t count);

/* `overdue_rewrites`: those of other nodes that this one has ended by time. */
void metric_add_shared(struct metrics_page *p, uint64_t uptime_ms, const struct op_stats *fuse,
                       uint64_t overdue_rewrites);

/* The metrics, and the line of .status, that name the condition of `health:`. */
void metric_add_health(struct metrics_page *p, enum health_condition current,
                       enum health_reporter reporter);
void status_add_condition(struct text *t, enum health_condition current);

/* Of consistency=fallback. */
void metric_add_fallback(struct metrics_page *p, bool active, const struct op_stats *fuse);
/* The metric and the line of .status that name what does not advance (enum raft_stall). */
void metric_add_stalls(struct metrics_page *p, uint8_t stalls);
void status_add_stalls(struct text *t, uint8_t stalls);

/* Likewise, the requests that time out. */
void metric_add_timeouts(struct metrics_page *p, struct timing_out kinds);
void status_add_timeouts(struct text *t, struct timing_out kinds);

/* The lines of .status from `pid` to `rereads`. */
void status_add_process(struct text *t);

#endif
