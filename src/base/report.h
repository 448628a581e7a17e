/* SPDX-License-Identifier: MIT */
/*
 * report.h - what the daemon says to its operator.
 *
 * One line per event on standard error, and to syslog once the daemon has gone to the background.
 * Where standard error is systemd's journal, each line begins with its priority; elsewhere it has a
 * timestamp and a level. A line says which object, what happened and what to do.
 *
 * A log that is blocked holds up no caller for long: lines are dropped instead (report_sink.h).
 * Any thread.
 */
#ifndef RAFTFS_BASE_REPORT_H
#define RAFTFS_BASE_REPORT_H

#include <stdbool.h>
#include <stdint.h>

/* Prefixes every line with this node's name; call before the first thread starts. */
void report_set_node(const char *name);

/*
 * For a process that keeps running: from now on a thread writes the lines. Call it after dropping
 * privileges, which are each thread's own, and again in a forked child.
 */
void report_start_writer(void);

/*
 * Waits for that thread, for a second at most; needed before _exit(2) and exec. Returns the number
 * of lines that are neither written nor reported as dropped.
 */
uint64_t report_flush(void);

/* How many lines were dropped; and more of them, as by the predecessor of a restart in place. */
uint64_t report_dropped_lines(void);
void report_add_dropped(uint64_t lines);

/* From now on also to syslog(3): standard error is about to become /dev/null. */
void report_to_syslog(void);

/* Debug lines are dropped unless this is on. */
void report_set_debug(bool on);
bool report_debugging(void);

void report_debug(const char *format, ...) __attribute__((format(printf, 1, 2)));
void report_info(const char *format, ...) __attribute__((format(printf, 1, 2)));
void report_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
void report_error(const char *format, ...) __attribute__((format(printf, 1, 2)));

/*
 * A fault that repeats is reported once a minute: whether it is time. *reported_us is when it was
 * reported last, 0 at first, and belongs to the thread or the lock that the caller has.
 */
bool report_is_due(uint64_t *reported_us);

/* How many there were. */
struct report_counts {
    uint64_t warnings;
    uint64_t errors;
};
struct report_counts report_counts(void);

/* Reports and ends the process with status 1, without running exit handlers. */
void report_fatal(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));

#endif
