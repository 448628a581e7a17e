/* SPDX-License-Identifier: MIT */
/*
 * schedule.h - everything that decides a run: options, initial files, programs, faults, timing.
 *
 * A schedule is always parsed from text, which ../README.md describes. A seed only generates that
 * text, so running what it prints is the same run. Nothing is freed: a run ends with its process.
 */
#ifndef RAFTFS_MOUNT_SIM_SCHEDULE_H
#define RAFTFS_MOUNT_SIM_SCHEDULE_H

#include "base/list.h"
#include "cluster/cluster.h"
#include "cluster/fault.h"
#include "kernel/kernel.h"
#include "schedule/words.h"

enum { STEP_ARGUMENTS = 6, STEP_EXPECTATIONS = 6 };

/* Its kind (steps.h) says which members are set. One that was omitted is all zero. */
struct argument {
    int64_t number;
    const char *text;
    size_t bytes;
    struct program *program;
    const struct fault *fault;
    const struct trigger *trigger;
};

struct expectation {
    enum { EXPECT_SUCCESS, EXPECT_RESULT, EXPECT_DATA } kind;
    int64_t result;
    struct word data;
};

/* One line of a program. */
struct program_step {
    struct list_link link;
    const char *text; /* as it was written */
    int line;
    enum { STEP_ALWAYS, STEP_AFTER_SUCCESS, STEP_AFTER_FAILURE } condition;
    const struct step_type *type;
    struct argument arguments[STEP_ARGUMENTS];
    struct expectation expected[STEP_EXPECTATIONS]; /* any one of them */
    int expected_count;
};

/* What one thread does. It runs at most once. */
struct program {
    struct list_link link;
    const char *name;
    int line;              /* of its heading; 0 while it has only been mentioned */
    int node;              /* -1: another program starts it */
    const char *directory; /* or NULL */
    bool starts_at_rest;
    bool is_started_by_step;
    struct list steps;
};

/* Exists before the programs start. */
struct initial_name {
    struct list_link link;
    enum { INITIAL_FILE, INITIAL_DIRECTORY, INITIAL_BUFFERED_VOLUME } kind;
    const char *path;
    struct word content;
    bool is_shared; /* a directory that every user may change */
};

/* Is armed when the programs start. */
struct initial_fault {
    struct list_link link;
    struct fault fault;
};

struct schedule {
    uint64_t timing;
    uint64_t timings; /* under how many a script runs; 0: the default */
    struct cluster_options cluster;
    struct kernel_options kernel;
    struct list names, faults, programs;
};

/* NULL: `error` has the number of the line, a colon, and what is wrong there. */
struct schedule *schedule_parse(const char *text, char error[WORDS_ERROR_BYTES]);

/* The program of that name. If there is none yet, it is added without a heading. */
struct program *schedule_program(struct schedule *schedule, const char *name);

/* The initial name at that path, or NULL. */
const struct initial_name *schedule_name(const struct schedule *schedule, const char *path);

bool schedule_is_buffered(const struct schedule *schedule, const char *path);

#endif
