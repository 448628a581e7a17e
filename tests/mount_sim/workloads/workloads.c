/* SPDX-License-Identifier: MIT */
/* workloads.c - the table of workloads. */
#include "workloads/workloads.h"

#include <string.h>
#include <xxhash.h>

#include "workloads/plan.h"

const struct workload *const workloads[] = {
    &buffered_files_workload,
    &buffered_jobs_workload,
    &files_workload,
    &restarts_workload,
    &locks_workload,
    &fences_workload,
    &databases_workload,
    &rewrites_workload,
    &names_workload,
    &transactions_workload,
    NULL,
};

const struct workload *workload_find(const char *name)
{
    const struct workload *const *workload = workloads;
    while (*workload && strcmp((*workload)->name, name) != 0)
        workload++;
    return *workload;
}

const struct workload *workload_of_seed(uint64_t seed)
{
    size_t count = 1;
    while (workloads[count])
        count++;
    return workloads[seed % count];
}

char *workload_generate(const struct workload *workload, uint64_t seed)
{
    plan_begin(XXH3_64bits_withSeed(workload->name, strlen(workload->name), seed));
    workload->generate();
    return plan_finish();
}
