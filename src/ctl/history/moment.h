/* SPDX-License-Identifier: MIT */
/*
 * moment.h - the WHEN of log, diff and undo.
 *
 *     4711                              a log index: digits alone are never a duration
 *     10m, 1h30m, 2 days ago            a duration before now
 *     2026-03-14 09:30[:15[.5]] [ZONE]  a time; also with T, or a date alone. ZONE: Z, UTC, +01:00
 *     09:30[:15]                        the last time that the local clock showed that
 *     yesterday 6pm, Mar 14 09:30       also today, and what date(1), ls, git and journalctl print
 *     @1773480615                       seconds since 1970
 */
#ifndef RAFTFS_CTL_MOMENT_H
#define RAFTFS_CTL_MOMENT_H

#include <stdint.h>

struct moment {
    bool is_index;
    uint64_t number; /* else nanoseconds since 1970: the end of the last digit that was given */
};

/* NULL, or what is wrong with the text. */
const char *moment_parse(const char *text, uint64_t now_ns, struct moment *moment);

/* For the start of a period: a time is the start of its last digit, and `yesterday` is midnight. */
const char *moment_parse_start(const char *text, uint64_t now_ns, struct moment *moment);

#endif
