/* SPDX-License-Identifier: MIT */
/* files.c - shells that read, rewrite, append to and replace a few files in a plain directory. */
#include "formats/level.h"
#include "workloads/file_commands.h"
#include "workloads/file_faults.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static void generate(void)
{
    swarm_options();
    const bool is_old = plan_chance(8);
    if (is_old)
        plan_line("option level %d", LEVEL_OLDEST);
    plan_line("directory d");
    file_commands_begin("d");
    file_commands_add_shells("d");
    if (is_old && plan_chance(2)) {
        struct plan_program *p = plan_program(0, nullptr);
        plan_step(p, "await-at-most 1s * proposes WRITE #%u", 1 + plan_below(3));
        plan_step(p, "upgrade");
    }
    file_faults_add();
}

static const char *const reaches[] = {
    "excuse: read-times-out",      "excuse: change-times-out",
    "excuse: change-not-sent",     "excuse: change-in-doubt",
    "excuse: disks-full",          "excuse: killed",
    "excuse: deferred-truncation", "excuse: level-8",
    "excuse: rewrite-restores",    NULL,
};

const struct workload files_workload = {"files", generate, reaches};
