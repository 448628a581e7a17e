/* SPDX-License-Identifier: MIT */
/* files.c - shells that read, rewrite, append to and replace a few files in a plain directory. */
#include "workloads/file_commands.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static const struct aim aims[] = {
    {"proposes *", 12},   {"proposes WRITE", 8}, {"proposes END_REWRITE", 3},
    {"commits *", 12},    {"applies *", 30},     {"asks index", 20},
    {"receives OPEN", 8}, {"receives WRITE", 8}, {"receives FLUSH", 10},
    {"receives *", 100},  {"recovers", 1},       {0},
};

static void generate(void)
{
    swarm_options();
    plan_line("directory d");
    file_commands_begin("d");
    file_commands_add_shells("d");
    swarm_faults(PLAN_ONE_OF(0, 1, 1, 2, 3, 5), swarm_cluster_faults, aims);
}

static const char *const reaches[] = {
    "excuse: read-times-out",      "excuse: change-times-out",
    "excuse: change-not-sent",     "excuse: change-in-doubt",
    "excuse: disks-full",          "excuse: killed",
    "excuse: deferred-truncation", "excuse: deferred-creation",
    "excuse: rewrite-restores",    NULL,
};

const struct workload files_workload = {"files", generate, reaches};
