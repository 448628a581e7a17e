/* SPDX-License-Identifier: MIT */
/*
 * runner.h - runs schedules one after another, each in a forked copy of one started cluster.
 *
 * So a run depends on no other, and its crash or hang is only a verdict.
 */
#ifndef RAFTFS_MOUNT_SIM_RUNNER_H
#define RAFTFS_MOUNT_SIM_RUNNER_H

#include "schedule/outcome_record.h"

/* For the timing that the text names. */
#define RUNNER_OWN_TIMING UINT64_MAX

/* Starts the cluster in this empty directory. Once in a process. */
void runner_init(const char *directory);

/* `tallies` must be shared memory, or NULL. */
struct verdict runner_run(const char *text, uint64_t timing, enum trace_level level,
                          struct tallies *tallies);

/* Until it is called with false, what runs print to stderr is discarded: a sanitizer's reports. */
void runner_mute(bool is_muted);

#endif
