/* SPDX-License-Identifier: MIT */
/*
 * duration.h - durations as people type them: 30, 5s, 1.5 min, 1h30m, 2 days.
 *
 * A number alone is seconds. The units, in any case, are ms, s, m, h, d and w, and their longer
 * spellings (sec, min, hours, ...). Blanks between the parts are ignored.
 *
 * Replicas apply duration_parse() to TTL attributes, so it uses integers only, and any change to
 * what it accepts needs a new feature level. Pure; any thread.
 */
#ifndef RAFTFS_BASE_DURATION_H
#define RAFTFS_BASE_DURATION_H

#include <stddef.h>
#include <stdint.h>

/* Rounds up to a millisecond. False: invalid, or over a thousand years. */
bool duration_parse(const char *text, size_t bytes, uint64_t *ms);

/* For options, which also accept any number that strtod(3) does. The caller checks the range. */
bool duration_parse_option(const char *text, double *seconds);

#endif
