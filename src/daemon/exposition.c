/* SPDX-License-Identifier: MIT */
#include "daemon/exposition.h"

#include <inttypes.h>

#include "base/report.h"
#include "daemon/successor.h"
#include "fuse/mount.h"
#include "fuse/request/op_stats.h"
#include "host/misconfig.h"
#include "raft/raft.h"

void metric_begin(struct metrics_page *p, const char *name, const char *type, const char *help)
{
    text_add(&p->text, "# HELP raftfs_%s %s\n# TYPE raftfs_%s %s\n", name, help, name, type);
}

void metric_add_labelled(struct metrics_page *p, const char *name, const char *label,
                         const char *is, uint64_t value)
{
    text_add(&p->text, "raftfs_%s{%s,%s=\"%s\"} %" PRIu64 "\n", name, p->labels, label, is, value);
}

void metric_add_duration(struct metrics_page *p, const char *name, const char *help, uint64_t ms)
{
    metric_begin(p, name, "gauge", help);
    text_add(&p->text, "raftfs_%s{%s} %.3f\n", name, p->labels, (double)ms / 1000);
}

void metric_add_numbers(struct metrics_page *p, const struct metric_number *numbers, size_t count)
{
    for (const struct metric_number *n = numbers; n < numbers + count; n++) {
        metric_begin(p, n->name, n->type, n->help);
        text_add(&p->text, "raftfs_%s{%s} %" PRIu64 "\n", n->name, p->labels, n->value);
    }
}

static void add_unbuffered(struct metrics_page *p, const struct op_stats *fuse)
{
    static const char *const causes[OP_STATS_UNBUFFERED_CAUSES] = {
        [OP_STATS_CREDENTIAL] = "credential",       [OP_STATS_DISK_SPACE] = "disk_space",
        [OP_STATS_NO_DELEGATION] = "no_delegation", [OP_STATS_CALLER] = "caller",
        [OP_STATS_UNPREDICTED] = "unpredicted",     [OP_STATS_FILE_IN_USE] = "file_in_use"};
    metric_begin(p, "unbuffered_changes_total", "counter",
                 "Changes in buffered volumes that had to wait for their own commit.");
    for (int i = 0; i < OP_STATS_UNBUFFERED_CAUSES; i++)
        metric_add_labelled(p, "unbuffered_changes_total", "cause", causes[i], fuse->unbuffered[i]);
}

void metric_add_shared(struct metrics_page *p, uint64_t uptime_ms, const struct op_stats *fuse,
                       uint64_t overdue_rewrites)
{
    const struct report_counts logged = report_counts();
    const struct metric_number numbers[] = {
        {"rewrite_timeouts_total", "counter",
         "Rewrites that this node ended by time, so that readers may have seen part of a value.",
         fuse->rewrite_timeouts + overdue_rewrites},
        {"lock_lease_lapses_total", "counter",
         "Times that this node learned that its locks had lapsed during a silence.",
         fuse->lease_lapses},
        {"lock_lease_resumptions_total", "counter", "Lapses after which it kept its locks.",
         fuse->lease_resumptions},
        {"locked_files_taken_total", "counter",
         "Files whose locks other nodes have taken from this one during a lapse.",
         fuse->taken_files},
        {"wal_locks_total", "counter",
         "Locks of SQLite's WAL mode that this node granted without a log entry.", fuse->wal_locks},
        {"buffered_losses_total", "counter",
         "Times that this node may have lost changes of a buffered volume that had returned.",
         fuse->buffered_losses},
        {"messages_dropped_total", "counter",
         "Lines that were not logged because the log was blocked or failing.",
         report_dropped_lines()},
        {"fenced_processes", "gauge",
         "Processes that have lost a lock, and still have the locked file open.",
         fuse->fenced_processes},
        {"kernel_inodes", "gauge",
         "Inodes of this mount that the kernel has cached; each takes memory in the daemon.",
         fuse->kernel_inodes},
        {"inotify_watches", "gauge",
         "Inodes of this mount that were watched with inotify at the last scan.",
         fuse->inotify_watches},
        {"inotify_replays_total", "counter",
         "System calls made to raise inotify events for remote changes.", fuse->inotify_replays},
        {"inotify_names_read_total", "counter", "Names read from the store to raise those events.",
         fuse->inotify_names_read},
    };
    metric_add_duration(p, "uptime_seconds", "Time since the node started.", uptime_ms);
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
    metric_begin(p, "messages_total", "counter", "Warnings and errors that the daemon has logged.");
    metric_add_labelled(p, "messages_total", "priority", "warning", logged.warnings);
    metric_add_labelled(p, "messages_total", "priority", "error", logged.errors);
    metric_begin(p, "fuse_failures_total", "counter",
                 "File operations that failed because of the cluster or a disk.");
    for (int i = 0; i < OP_STATS_FAILURES; i++)
        metric_add_labelled(p, "fuse_failures_total", "error",
                            op_stats_failure_name((enum op_stats_failure)i), fuse->failures[i]);
    add_unbuffered(p, fuse);
}

/* Each condition that can occur has a series from the start, so that none appears or goes stale. */
void metric_add_health(struct metrics_page *p, enum health_condition current,
                       enum health_reporter reporter)
{
    const struct metric_number healthy = {
        "healthy", "gauge", "Whether the health line of .status says ok.", current == HEALTH_OK};
    metric_add_numbers(p, &healthy, 1);
    metric_begin(p, "health_condition", "gauge",
                 "1 for the condition that the health line of .status reports.");
    for (enum health_condition c = HEALTH_OK + 1; c < HEALTH_CONDITIONS; c++)
        if (health_is_reported_by(c, reporter))
            metric_add_labelled(p, "health_condition", "condition", health_name(c), c == current);
}

void status_add_condition(struct text *t, enum health_condition current)
{
    text_add(t, "health_condition: %s\n", health_name(current));
}

void metric_add_fallback(struct metrics_page *p, bool active, const struct op_stats *fuse)
{
    const struct metric_number numbers[] = {
        {"fallback", "gauge", "Whether reads come from the replica for lack of a quorum.", active},
        {"fallback_reads_total", "counter", "Requests that were answered so, and may be stale.",
         fuse->fallback_reads},
    };
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
}

void status_add_process(struct text *t)
{
    const struct restart_history history = successor_history();
    char error[MISCONFIG_BYTES];
    text_add(t, "pid: %" PRIu64 "\n", history.pid);
    text_add(t, "pid_start_ticks: %" PRIu64 "\n", history.pid_start_ticks);
    text_add(t, "keeper: %s\n", mount_keeper_kind());
    text_add(t, "restarts: %" PRIu64 "\n", history.restarts);
    text_add(t, "restart_failures: %" PRIu64 "\n", history.failures);
    text_add(t, "restart_error: %s\n", history.error[0] ? history.error : "-");
    text_add(t, "options: %s\n", successor_options());
    text_add(t, "conf_error: %s\n", misconfig_get(MISCONFIG_CONF_FILE, error) ? error : "-");
    text_add(t, "rereads: %" PRIu64 "\n", history.rereads);
}

/* By the bits of enum raft_stall. */
static const char *const stall_names[] = {"entries",      "commits", "applying",
                                          "housekeeping", "changes", "reads"};
enum { STALL_NAMES = sizeof(stall_names) / sizeof(stall_names[0]) };
static_assert(RAFT_STALLS == (1 << STALL_NAMES) - 1, "each has a name");

void metric_add_stalls(struct metrics_page *p, uint8_t stalls)
{
    metric_begin(p, "stalled", "gauge",
                 "Whether this kind of work is waiting and does not advance.");
    for (unsigned i = 0; i < STALL_NAMES; i++)
        metric_add_labelled(p, "stalled", "work", stall_names[i], (stalls >> i) & 1);
}

void status_add_stalls(struct text *t, uint8_t stalls)
{
    text_add(t, "stalled:");
    for (unsigned i = 0; i < STALL_NAMES; i++)
        if ((stalls >> i) & 1)
            text_add(t, " %s", stall_names[i]);
    text_add(t, stalls ? "\n" : " -\n");
}

void metric_add_timeouts(struct metrics_page *p, struct timing_out kinds)
{
    metric_begin(p, "timing_out", "gauge",
                 "Whether requests of this kind have only timed out for 10 seconds.");
    metric_add_labelled(p, "timing_out", "requests", "changes", kinds.changes);
    metric_add_labelled(p, "timing_out", "requests", "reads", kinds.reads);
}

void status_add_timeouts(struct text *t, struct timing_out kinds)
{
    text_add(t, "timing_out:%s%s%s\n", kinds.changes ? " changes" : "", kinds.reads ? " reads" : "",
             timing_out_any(kinds) ? "" : " -");
}
