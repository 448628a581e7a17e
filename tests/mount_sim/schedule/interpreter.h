/* SPDX-License-Identifier: MIT */
/*
 * interpreter.h - runs a schedule on the cluster, and has the oracle judge it.
 *
 * The initial names are made first, outside the history. Then the faults are armed and the programs
 * start, each on a fiber. When they have ended, so do the faults, and the cluster must come to
 * rest. The programs marked `at-rest` follow, then the oracle's probes, and its verdict.
 */
#ifndef RAFTFS_MOUNT_SIM_INTERPRETER_H
#define RAFTFS_MOUNT_SIM_INTERPRETER_H

#include "schedule/actor.h"

/* Once in a process, on its first fiber. It returns only if the run has passed. */
void interpreter_run(const struct schedule *schedule);

/* Runs the program on a new fiber, and then ends the actor. */
void interpreter_start(struct actor *actor, const struct program *program);

/* For probes: runs this step on the calling fiber, and returns its result. */
int64_t interpreter_do(struct actor *actor, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
