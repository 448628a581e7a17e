/* SPDX-License-Identifier: MIT */
/*
 * report_sink.h - takes report.c's lines to standard error and syslog without blocking the caller.
 *
 * A pipe, a socket, a terminal, a file and syslog(3) can all block for ever. O_NONBLOCK is no help:
 * it would affect the other processes that share the description, and files ignore it. So a daemon
 * queues its lines for a *writer* thread. The caller still waits a moment for its line, so that a
 * crash or a kill normally loses none. Once such a wait has timed out, callers do not wait until
 * the queue has drained. Once the queue is full, all lines are dropped until then, so that there is
 * a single gap, and a warning in its place says how many are missing.
 *
 * Without a writer, as in a short-lived program or after fork(2), the caller writes by itself, and
 * drops the line if poll(2) does not soon find space for it.
 *
 * Nothing here allocates memory. Any thread.
 */
#ifndef RAFTFS_BASE_REPORT_SINK_H
#define RAFTFS_BASE_REPORT_SINK_H

enum { REPORT_TEXT_BYTES = 4096 };

/* `priority` is syslog's; `text` is one line without its newline, of less than the above. */
void report_sink_put(int priority, const char *text);

#endif
