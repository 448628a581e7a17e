/* SPDX-License-Identifier: MIT */
/* file_faults.c - aims faults at the commits of opens, writes and ends. */
#include "workloads/file_faults.h"

#include <stddef.h>

#include "workloads/plan.h"
#include "workloads/restart_faults.h"

static const struct aim aims[] = {
    {"proposes *", 12},
    {"proposes WRITE", 8},
    {"proposes SETATTR", 2},
    {"proposes CREATE", 2},
    {"proposes END_REWRITE", 3},
    {"commits *", 12},
    {"commits SETATTR", 2},
    {"commits CREATE", 2},
    {"applies *", 30},
    {"asks index", 20},
    {"receives OPEN", 8},
    {"receives WRITE", 8},
    {"receives FLUSH", 10},
    {"receives *", 100},
    {"recovers", 1},
    {0},
};

void file_faults_add(void)
{
    if (plan_chance(3))
        return;
    const bool has_restarts = plan_chance(4);
    if (has_restarts)
        restart_faults_add(PLAN_ONE_OF(1, 1, 2), aims);
    const unsigned count = has_restarts ? PLAN_ONE_OF(0, 0, 1, 2) : PLAN_ONE_OF(1, 1, 2, 3, 5);
    swarm_faults(count, swarm_cluster_faults, aims);
}
