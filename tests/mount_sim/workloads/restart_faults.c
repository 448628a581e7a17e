/* SPDX-License-Identifier: MIT */
/* restart_faults.c - chooses a seed's kinds of gaps, and what strikes within them. */
#include "workloads/restart_faults.h"

#include "base/text.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/plan.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Those that end the mount are rarer, since its programs then test nothing more. */
static const char *const gentle[] = {"restart", "planned-stop", NULL};
static const char *const kept[] = {"crash", NULL};
static const char *const any[] = {"restart",     "toggle-linger", "planned-stop", "stop", "crash",
                                  "crash-stuck", "crash-all",     "crash-keeper", NULL};

static const struct aim updates[] = {
    {"records entry", 60},
    {"records removal", 100},
    {"records view", 40},
    {"records request", 99},
    {"records reply", 100},
    {"records handle", 60},
    {"records spool", 10},
    {"records landing", 4},
    {"records lock", 4},
    {"records unlock", 4},
    {"records checksum", 5},
    {"records *", 600},
    {0},
};

/* Each is raised before and after its step. */
static const char *const passages[] = {"suspension",  "handover",   "deposit",
                                       "opening",     "withdrawal", "takeover",
                                       "inheritance", "keeper",     "resumption"};

/* A further fault while one daemon gives way to the next, or just after that. */
static void add_aftershock(void)
{
    const char *kind = plan_chance(4) ? gentle[plan_below(2)] : "crash";
    const char *length = kind == gentle[0] ? "" : " for 20ms";
    const char *passage = plan_chance(3) ? "*" : passages[plan_below(COUNT(passages))];
    const unsigned delay_us = plan_chance(2) ? 0 : plan_any_us(plan_chance(4) ? SECOND : 4 * MS);
    plan_line("fault %s there%s delayed %uus when * passes %s #%u", kind, length, delay_us, passage,
              1 + plan_below(passage[0] == '*' ? 8 : 2));
}

/* Or it prolongs the gap beyond a lock's lease, or the keeper's patience. */
static void add_trouble(void)
{
    const unsigned length_ms = plan_chance(4) ? LINGER_MS + swarm_length_ms() : swarm_length_ms();
    static const char *const kinds[] = {"cut there", "deaf there", "slow there", "jump there",
                                        "outage",    "full",       "crash there"};
    const char *kind = kinds[plan_below(COUNT(kinds))];
    plan_line("fault %s for %ums when * passes %s", kind, length_ms,
              plan_chance(2) ? "suspension" : "*");
}

/* Within the next few requests at a weak spot. False: none is left. */
static bool add_crash_point(void)
{
    int node;
    struct array line = {0};
    char **spot = plan_take_weak_spot(&node);
    if (!spot)
        return false;
    text_append(&line, "fault crash n%d for %ums", node + 1,
                plan_chance(2) ? 10 : swarm_length_ms());
    text_append(&line, " when n%d records * #%u", node + 1,
                1 + plan_below(plan_chance(2) ? 20 : 80));
    *spot = line.data;
    return true;
}

/* A restart or a planned stop while calls wait in vain, or have just failed. */
static void add_outage(void)
{
    int node;
    struct array line = {0};
    char **spot = plan_take_weak_spot(&node);
    if (!spot)
        return;
    const char *trouble = plan_chance(3) ? "deaf" : "cut";
    text_append(&line, "fault %s n%d for %ums\n", trouble, node + 1, 2500 + swarm_length_ms());
    if (plan_chance(3))
        text_append(&line, "    fault restart n%d", node + 1);
    else
        text_append(&line, "    fault planned-stop n%d for %ums", node + 1, swarm_length_ms());
    text_append(&line, " delayed %ums", plan_below(3000));
    *spot = line.data;
}

void restart_faults_add(unsigned count, const struct aim *aims)
{
    const char *const *const choices[] = {gentle, kept, any};
    for (unsigned i = 0; i < count; i++) {
        const char *const *kinds = choices[plan_below(COUNT(choices))];
        if (kinds == gentle && plan_chance(3))
            add_outage();
        else if (kinds != kept || plan_chance(2) || !add_crash_point())
            swarm_faults(1, kinds, kinds == kept && plan_chance(2) ? updates : aims);
    }
    while (count && plan_chance(3))
        add_aftershock();
    if (count && plan_chance(4))
        add_trouble();
}
