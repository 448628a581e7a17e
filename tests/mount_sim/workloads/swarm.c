/* SPDX-License-Identifier: MIT */
/* swarm.c - chooses options, and writes faults. */
#include "workloads/swarm.h"

#include "base/text.h"
#include "machine/clock.h"
#include "machine/daemon.h"
#include "schedule/fault_text.h"
#include "schedule/outcome.h"
#include "workloads/plan.h"

const char *const swarm_cluster_faults[] = {
    "cut",    "delay",    "deaf", "mute", "stall", "late", "pause",
    "outage", "election", "full", "slow", "jump",  NULL,
};

void swarm_options(void)
{
    plan_line("option timeout %us", PLAN_ONE_OF(2, 2, 5));
    plan_line("option lock_lease %us", PLAN_ONE_OF(3, 10));
    plan_line("option leader n%u", 1 + plan_below(NODES));
    if (plan_chance(2))
        plan_line("option flush_locks_inode");
}

uint64_t swarm_subset(unsigned count)
{
    const unsigned one_in = PLAN_ONE_OF(2, 4, 4, 8);
    uint64_t subset = UINT64_C(1) << plan_below(count);
    for (unsigned i = 0; i < count; i++)
        subset |= (uint64_t)plan_chance(one_in) << i;
    return subset;
}

unsigned swarm_member(uint64_t subset)
{
    for (unsigned skipped = plan_below((unsigned)__builtin_popcountll(subset)); skipped; skipped--)
        subset &= subset - 1;
    return (unsigned)__builtin_ctzll(subset);
}

unsigned swarm_length_ms(void)
{
    const unsigned least_ms = PLAN_ONE_OF(50, 800, 2200, 2200, 3200, 4200, 5200, 6500);
    return least_ms + plan_below(least_ms / 2);
}

/* `node` is the weak spot's, or -1. Only a fault at a weak spot may lack an aim. */
static char *fault_line(const char *kind, const struct aim *aim, int node)
{
    const struct fault_type *type = fault_text_type(kind);
    struct array line = {0};
    if (!type)
        fail("simulator: there is no fault %s", kind);
    text_append(&line, "fault %s", kind);
    if (!type->strikes_all) {
        if (plan_chance(4))
            text_append(&line, " n%u", 1 + plan_below(NODES));
        else if (node >= 0)
            text_append(&line, " n%d", node + 1);
        else
            text_append(&line, " there");
    }
    if (type->has_length)
        text_append(&line, " for %ums", swarm_length_ms());
    if (plan_chance(3))
        text_append(&line, " delayed %uus", plan_any_us(30 * MS));
    if (aim && node < 0)
        text_append(&line, " when * %s #%u", aim->event, 1 + plan_below(aim->most_count));
    else if (aim)
        text_append(&line, " when n%d %s", node + 1, aim->event);
    return line.data;
}

void swarm_faults(unsigned count, const char *const *kinds, const struct aim *aims)
{
    unsigned kind_count = 0, aim_count = 0;
    while (kinds[kind_count])
        kind_count++;
    while (aims[aim_count].event)
        aim_count++;
    const uint64_t enabled_kinds = swarm_subset(kind_count);
    const uint64_t enabled_aims = swarm_subset(aim_count);
    for (unsigned i = 0; i < count; i++) {
        const char *kind = kinds[swarm_member(enabled_kinds)];
        const struct aim *aim = &aims[swarm_member(enabled_aims)];
        int node = -1;
        char **spot = plan_chance(3) ? NULL : plan_take_weak_spot(&node);
        char *line = fault_line(kind, spot && plan_chance(2) ? NULL : aim, node);
        if (spot) {
            *spot = line;
        } else {
            plan_line("%s", line);
            memory_free(line);
        }
    }
}
