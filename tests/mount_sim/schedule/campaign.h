/* SPDX-License-Identifier: MIT */
/*
 * campaign.h - many runs: a range of seeds, or scripts under many timings.
 *
 * Worker processes, each with a cluster of its own, take the next run from a shared counter. A
 * failure is shrunk, and printed with its script and its trace. The summary and the digest do not
 * depend on the number of workers.
 */
#ifndef RAFTFS_MOUNT_SIM_CAMPAIGN_H
#define RAFTFS_MOUNT_SIM_CAMPAIGN_H

#include "schedule/outcome.h"
#include "workloads/workloads.h"

enum { CAMPAIGN_MOST_JOBS = 99 };

struct script {
    const char *path, *text;
    uint64_t timing; /* its own, which comes first */
    uint64_t timings;
};

struct campaign {
    /* Either scripts or seeds. */
    const struct script *scripts;
    size_t script_count;
    const struct workload *workload; /* NULL: all, by turns */
    uint64_t first_seed, seed_count;
    void (*other_work)(void); /* or this alone, on the started cluster, and without a summary */

    unsigned jobs;
    uint64_t most_failures;
    enum trace_level trace; /* of every run */
    bool is_brief;          /* a failure is one line */
    bool shrinks_scripts;
    bool prints_digest, prints_digests, prints_counts;
    bool checks_reach;
};

/* The exit status: 0, 1 if something has failed, or 2 if the simulator could not run. */
int campaign_run(const struct campaign *campaign);

#endif
