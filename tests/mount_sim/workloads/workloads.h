/* SPDX-License-Identifier: MIT */
/* workloads.h - the table of generators of schedules. */
#ifndef RAFTFS_MOUNT_SIM_WORKLOADS_H
#define RAFTFS_MOUNT_SIM_WORKLOADS_H

#include <stdint.h>

struct workload {
    const char *name;
    void (*generate)(void); /* through plan.h */

    /* The counts, as "GROUP: NAME", that its seeds of the long run must reach. NULL ends it. */
    const char *const *reaches;
};

/* Each is also a row in workloads.c and in meson.build. */
extern const struct workload buffered_files_workload;
extern const struct workload databases_workload;
extern const struct workload fences_workload;
extern const struct workload locks_workload;
extern const struct workload names_workload;
extern const struct workload rewrites_workload;
extern const struct workload transactions_workload;
extern const struct workload buffered_jobs_workload;
extern const struct workload files_workload;
extern const struct workload restarts_workload;

/* NULL ends it. */
extern const struct workload *const workloads[];

/* NULL: there is none. */
const struct workload *workload_find(const char *name);

/* The workloads take turns. */
const struct workload *workload_of_seed(uint64_t seed);

/* The schedule's text, which begins with its timing. The caller frees it. */
char *workload_generate(const struct workload *workload, uint64_t seed);

#endif
