/* SPDX-License-Identifier: MIT */
/* buffered_files.c - the shells of files.c in a buffered volume, whose nodes recall each other. */
#include "machine/daemon.h"
#include "workloads/buffered_faults.h"
#include "workloads/file_commands.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static void generate(void)
{
    swarm_options();
    if (!plan_chance(4))
        plan_line("option eager");
    plan_line("buffered-volume v");
    file_commands_begin("v");
    file_commands_add_shells("v");
    if (plan_chance(6))
        buffered_faults_plan_loss((int)plan_below(NODES), (const char *[]){"v", NULL}, 6);
    buffered_faults_add(PLAN_ONE_OF(0, 0, 1, 1, 2, 3));
}

static const char *const reaches[] = {
    "accepted: CREATE",           "accepted: WRITE",       "accepted: SETATTR",
    "accepted: RENAME",           "accepted: UNLINK",      "accepted: END_REWRITE",
    "excuse: writer-unreachable", "excuse: writer-silent", NULL,
};

const struct workload buffered_files_workload = {"buffered-files", generate, reaches};
