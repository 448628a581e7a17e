/* SPDX-License-Identifier: MIT */
/*
 * health_conditions.h - the table of all that `health:` can report, on members and clients.
 *
 * The text of `health:` is for people, and may change. The name of its condition is for programs:
 * .status and the metrics show it, and raftfsctl and alerts go by it. So a released name never
 * changes. docs/reference/health.md explains each; tests/unit/health_names.py compares the two.
 *
 * A check appends its text and returns its condition, or appends nothing and returns HEALTH_OK.
 * Members and clients know different facts, and rank them differently. So each has its own list of
 * checks, in node/status/health.c and client/health.c, and reports the first that finds something.
 *
 * Any thread.
 */
#ifndef RAFTFS_DAEMON_HEALTH_CONDITIONS_H
#define RAFTFS_DAEMON_HEALTH_CONDITIONS_H

#include <stdint.h>

#include "base/text.h"

/* Who reports a condition. */
enum health_reporter {
    HEALTH_BY_MEMBER = 1 << 0,
    HEALTH_BY_CLIENT = 1 << 1,
    HEALTH_BY_BOTH = HEALTH_BY_MEMBER | HEALTH_BY_CLIENT,
    HEALTH_BY_GUARD = 1 << 2, /* node/status/status_guard.h, which leaves no metrics */
};

/* Constant, name and reporter, in alphabetical order. `member_` is about another member. */
#define HEALTH_CONDITION_LIST(X)                                         \
    X(HEALTH_AFTER_OUTAGE, "after_outage", MEMBER)                       \
    X(HEALTH_APPLYING_STALLED, "applying_stalled", MEMBER)               \
    X(HEALTH_BOOTSTRAPPED_BY_MISTAKE, "bootstrapped_by_mistake", MEMBER) \
    X(HEALTH_BUFFERED_LOSS, "buffered_loss", MEMBER)                     \
    X(HEALTH_CATCHING_UP, "catching_up", BOTH)                           \
    X(HEALTH_CHANGES_STALLED, "changes_stalled", BOTH)                   \
    X(HEALTH_COMMITS_STALLED, "commits_stalled", MEMBER)                 \
    X(HEALTH_CONF_FILE, "conf_file", BOTH)                               \
    X(HEALTH_CONNECTING, "connecting", CLIENT)                           \
    X(HEALTH_CREDENTIAL_CHANGED, "credential_changed", CLIENT)           \
    X(HEALTH_DAEMON_EXITED, "daemon_exited", GUARD)                      \
    X(HEALTH_DEGRADED, "degraded", BOTH)                                 \
    X(HEALTH_DIRECTORY_LOST, "directory_lost", MEMBER)                   \
    X(HEALTH_DISK_FAILING, "disk_failing", BOTH)                         \
    X(HEALTH_DISK_FULL, "disk_full", MEMBER)                             \
    X(HEALTH_DISK_LOW, "disk_low", BOTH)                                 \
    X(HEALTH_DISK_STALLED, "disk_stalled", BOTH)                         \
    X(HEALTH_DISK_UNREADABLE, "disk_unreadable", BOTH)                   \
    X(HEALTH_DISPLACED, "displaced", CLIENT)                             \
    X(HEALTH_ENTRIES_STALLED, "entries_stalled", MEMBER)                 \
    X(HEALTH_FAR_BEHIND, "far_behind", MEMBER)                           \
    X(HEALTH_FENCED, "fenced", BOTH)                                     \
    X(HEALTH_GAVE_UP_LEADERSHIP, "gave_up_leadership", MEMBER)           \
    X(HEALTH_HISTORY_PAUSED, "history_paused", MEMBER)                   \
    X(HEALTH_HISTORY_SHRUNK, "history_shrunk", MEMBER)                   \
    X(HEALTH_HOUSEKEEPING_STALLED, "housekeeping_stalled", MEMBER)       \
    X(HEALTH_IDENTITY_UNWRITABLE, "identity_unwritable", MEMBER)         \
    X(HEALTH_INVALIDATION_STUCK, "invalidation_stuck", BOTH)             \
    X(HEALTH_JOIN_IGNORED, "join_ignored", MEMBER)                       \
    X(HEALTH_KEY_FILE, "key_file", BOTH)                                 \
    X(HEALTH_KEY_NOT_REQUIRED, "key_not_required", MEMBER)               \
    X(HEALTH_KEY_REFUSED, "key_refused", CLIENT)                         \
    X(HEALTH_KEYS_DIFFER, "keys_differ", MEMBER)                         \
    X(HEALTH_LEVEL_TOO_LOW, "level_too_low", MEMBER)                     \
    X(HEALTH_LINE_TOO_SLOW, "line_too_slow", CLIENT)                     \
    X(HEALTH_LOG_LOST, "log_lost", MEMBER)                               \
    X(HEALTH_LOG_UNWRITABLE, "log_unwritable", MEMBER)                   \
    X(HEALTH_LOOPBACK_ADDRESS, "loopback_address", MEMBER)               \
    X(HEALTH_MEMBER_CATCHING_UP, "member_catching_up", MEMBER)           \
    X(HEALTH_MEMBER_CORRUPT, "member_corrupt", MEMBER)                   \
    X(HEALTH_MEMBER_DISK_FULL, "member_disk_full", MEMBER)               \
    X(HEALTH_MEMBER_DISK_STALLED, "member_disk_stalled", MEMBER)         \
    X(HEALTH_MEMBER_FAR_BEHIND, "member_far_behind", MEMBER)             \
    X(HEALTH_MEMBER_FILES_LOST, "member_files_lost", MEMBER)             \
    X(HEALTH_MEMBER_LOG_UNWRITABLE, "member_log_unwritable", MEMBER)     \
    X(HEALTH_MEMBER_OUTDATED, "member_outdated", MEMBER)                 \
    X(HEALTH_MEMBER_STALLED, "member_stalled", MEMBER)                   \
    X(HEALTH_MEMBER_TIMING_OUT, "member_timing_out", MEMBER)             \
    X(HEALTH_NO_QUORUM, "no_quorum", BOTH)                               \
    X(HEALTH_NO_SNAPSHOT_SPACE, "no_snapshot_space", MEMBER)             \
    X(HEALTH_NONVOTER_DOWN, "nonvoter_down", MEMBER)                     \
    X(HEALTH_NOT_A_MEMBER, "not_a_member", MEMBER)                       \
    X(HEALTH_NOT_SERVED, "not_served", CLIENT)                           \
    X(HEALTH_OPENING_SESSION, "opening_session", CLIENT)                 \
    X(HEALTH_OVERLOADED, "overloaded", MEMBER)                           \
    X(HEALTH_READS_STALLED, "reads_stalled", BOTH)                       \
    X(HEALTH_REFUSED_BY_CLUSTER, "refused_by_cluster", MEMBER)           \
    X(HEALTH_REPLICA_UNWRITABLE, "replica_unwritable", CLIENT)           \
    X(HEALTH_REQUESTS_STUCK, "requests_stuck", BOTH)                     \
    X(HEALTH_SCRUB_FAILED, "scrub_failed", MEMBER)                       \
    X(HEALTH_SNAPSHOT_UNREADABLE, "snapshot_unreadable", MEMBER)         \
    X(HEALTH_STORE_CORRUPT, "store_corrupt", BOTH)                       \
    X(HEALTH_TIMING_OUT, "timing_out", BOTH)                             \
    X(HEALTH_TREES_DIFFER, "trees_differ", MEMBER)                       \
    X(HEALTH_TWO_CLUSTERS, "two_clusters", MEMBER)                       \
    X(HEALTH_UNREACHABLE, "unreachable", CLIENT)                         \
    X(HEALTH_VOLUME_BLOCKED, "volume_blocked", MEMBER)                   \
    X(HEALTH_VOTER_DOWN, "voter_down", MEMBER)                           \
    X(HEALTH_WRONG_CLOCK, "wrong_clock", MEMBER)

#define HEALTH_CONSTANT(constant, name, reporter) constant,
enum health_condition { HEALTH_OK, HEALTH_CONDITION_LIST(HEALTH_CONSTANT) HEALTH_CONDITIONS };
#undef HEALTH_CONSTANT

constexpr size_t HEALTH_BYTES = 2048;

struct health {
    enum health_condition condition;
    char line[HEALTH_BYTES]; /* without a newline */
};

/* "ok" for HEALTH_OK. */
[[nodiscard]] const char *health_name(enum health_condition condition);

[[nodiscard]] bool health_is_reported_by(enum health_condition condition,
                                         enum health_reporter reporter);

/* Appends a check's text, or the end of it, and returns `condition`. */
[[nodiscard, gnu::format(printf, 3, 4)]] enum health_condition
health_add(struct text *text, enum health_condition condition, const char *format, ...);

/* The check of the calls that disk/disk_watch.h watches. */
[[nodiscard]] enum health_condition health_watched_calls(struct text *text, uint64_t now_us);

/*
 * Ends the line after the checks have found `condition`, and returns the line's condition. The
 * texts of host/misconfig.h, which may be null, are always added, since they may be its cause.
 */
[[nodiscard]] enum health_condition health_finish(struct text *text,
                                                  enum health_condition condition,
                                                  const char *conf_file, const char *key_file);

#endif
