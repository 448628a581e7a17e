/* SPDX-License-Identifier: MIT */
/*
 * degraded.h - features that are off because the host, a container or a sandbox withholds something
 * they need. The node keeps serving without them, so the log and `health:` must say so.
 *
 * The state belongs to the process. Any thread.
 */
#ifndef RAFTFS_HOST_DEGRADED_H
#define RAFTFS_HOST_DEGRADED_H

/* In the order in which `health:` reports them. */
enum feature {
    FEATURE_PROCESS_INSPECTION,
    FEATURE_REMOTE_INOTIFY,
    FEATURE_CONNECTION_GUARD,
    FEATURE_KEEPER,
    FEATURE_LEDGER,
    FEATURE_MOUNTPOINT_PROTECTION,
    FEATURE_LOCK_RECORD,
    FEATURE_BALLAST,
    FEATURE_COUNT,
};

enum { DEGRADED_BYTES = 768 };

/* The text gives cause, consequence and remedy. Logs a warning, unless the feature was off. */
void degraded_set(enum feature feature, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Logs that the feature is back, if it was off. */
void degraded_clear(enum feature feature);

/* "degraded: FEATURE is off: TEXT" for the first feature that is off. False: all are on. */
bool degraded_describe(char out[DEGRADED_BYTES]);

/* The text that degraded_set() was given. False: the feature is on. */
bool degraded_reason(enum feature feature, char out[DEGRADED_BYTES]);

#endif
