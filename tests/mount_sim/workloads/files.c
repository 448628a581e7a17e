/* SPDX-License-Identifier: MIT */
/* files.c - shells that read, rewrite, append to and replace a few files in a plain directory. */
#include "workloads/file_commands.h"
#include "workloads/file_faults.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static void generate(void)
{
    swarm_options();
    plan_line("directory d");
    file_commands_begin("d");
    file_commands_add_shells("d");
    file_faults_add();
}

static const char *const reaches[] = {
    "excuse: read-times-out",      "excuse: change-times-out",
    "excuse: change-not-sent",     "excuse: change-in-doubt",
    "excuse: disks-full",          "excuse: killed",
    "excuse: deferred-truncation", "excuse: deferred-creation",
    "excuse: rewrite-restores",    NULL,
};

const struct workload files_workload = {"files", generate, reaches};
