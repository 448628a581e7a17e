/* SPDX-License-Identifier: MIT */
/* buffered_faults.c - the writer's events, and the program that makes a loss. */
#include "workloads/buffered_faults.h"

#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/plan.h"
#include "workloads/restart_faults.h"

static const struct aim aims[] = {
    {"proposes TAKE", 2},   {"commits TAKE", 2},
    {"becomes holding", 2}, {"accepts *", 10},
    {"accepts WRITE", 4},   {"accepts END_REWRITE", 2},
    {"proposes BATCH", 4},  {"commits BATCH", 4},
    {"applies BATCH", 8},   {"proposes RECALL", 2},
    {"suffers RECALL", 2},  {"becomes draining", 2},
    {"proposes RETURN", 2}, {"commits RETURN", 2},
    {"proposes REVOKE", 1}, {"suffers REVOKE", 1},
    {"reports loss", 1},    {"receives FSYNC", 2},
    {"proposes *", 12},     {"receives FSYNCDIR", 2},
    {"recovers", 1},        {0},
};

void buffered_faults_add(unsigned count)
{
    swarm_faults(count, swarm_cluster_faults, aims);
    if (plan_chance(4))
        restart_faults_add(PLAN_ONE_OF(1, 1, 2), aims);
}

static void silence(struct plan_program *visitor, int node)
{
    static const char *const kinds[] = {"cut",  "cut",   "cut",  "delay",
                                        "mute", "pause", "jump", "crash"};
    const char *kind = kinds[plan_below(sizeof(kinds) / sizeof(*kinds))];
    plan_step(visitor, "fault %s n%d for %ums", kind, node + 1,
              PLAN_ONE_OF(3900, 4500, 6500, 6500, 6500, 9000));
}

void buffered_faults_plan_loss(int node, const char *const *volumes, unsigned most_changes)
{
    struct plan_program *visitor = plan_program((node + 1 + (int)plan_below(2)) % NODES, NULL);
    for (unsigned rounds = PLAN_ONE_OF(1, 1, 1, 2); rounds > 0; rounds--) {
        plan_step(visitor, "await-at-most 15s n%d accepts * #%u", node + 1,
                  1 + plan_below(most_changes));
        silence(visitor, node);
        plan_step(visitor, "sleep %uus", plan_any_us(2 * SECOND));
        for (const char *const *volume = volumes; *volume; volume++)
            plan_step(plan_child(visitor, "fork"), "stat %s", *volume);
        plan_step(visitor, "await-at-most 10s n%d recovers", node + 1);
    }
}
