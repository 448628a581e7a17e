/* SPDX-License-Identifier: MIT */
/* transactions.c - transactions on the files that shells read, rewrite and create. */
#include <stddef.h>

#include "workloads/file_commands.h"
#include "workloads/file_faults.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static const char *other_than(const char *name)
{
    return name[0] == 'a' ? "b" : "a";
}

static void get(struct plan_program *p)
{
    const char *name = file_commands_name();
    plan_weak_spot(p);
    if (plan_chance(2))
        plan_step(p, "txn \"get %s\"", name);
    else
        plan_step(p, "txn \"get %s; get %s\"", name, other_than(name));
}

static void put(struct plan_program *p)
{
    const char *name = file_commands_name();
    const char *token = plan_token();
    plan_weak_spot(p);
    if (plan_chance(2))
        plan_step(p, "txn \"get %s; put %s %s\"", name, name, token);
    else
        plan_step(p, "txn \"put %s %s; put %s %s\"", name, token, other_than(name), token);
}

static void put_if(struct plan_program *p)
{
    static const char *const conditions[] = {"absent c", "exists c", "equals a a1a2a3", "equals a"};
    const char *condition = conditions[plan_below(4)];
    const char *name = file_commands_name();
    plan_weak_spot(p);
    plan_step(p, "txn \"%s; put %s %s\"", condition, name, plan_token());
}

static void move(struct plan_program *p)
{
    const char *name = file_commands_name();
    plan_weak_spot(p);
    if (plan_chance(2))
        plan_step(p, "txn \"get %s; delete %s\"", name, name);
    else
        plan_step(p, "txn \"rename %s %s; put %s %s\"", name, other_than(name), name, plan_token());
}

/* It does not wait for its own rewrite. */
static void transact_within_rewrite(struct plan_program *p)
{
    file_commands_open(p, file_commands_name(), TRUNCATING);
    if (plan_chance(2))
        file_commands_write(p, 3);
    (plan_chance(2) ? get : put)(p);
    file_commands_write(p, 3);
    file_commands_finish(p, 3);
}

/* Its own transaction ends its version. */
static void transact_while_reading(struct plan_program *p)
{
    const char *name = file_commands_name();
    plan_step(p, "open 3 %s O_RDONLY", name);
    plan_step(p, "read 3 1");
    plan_step(p, "txn \"put %s %s\"", name, plan_token());
    plan_step(p, "read-all 3");
}

static file_command *const commands[] = {
    get, put, put_if, move, transact_within_rewrite, transact_while_reading, NULL,
};

void transactions_mix_in(void)
{
    file_commands_mix_in(commands);
}

static void generate(void)
{
    swarm_options();
    plan_line("directory d");
    file_commands_begin("d");
    transactions_mix_in();
    file_commands_add_shells("d");
    file_faults_add();
}

static const char *const reaches[] = {
    "txn: ECANCELED",
    "txn: ETIMEDOUT",
    NULL,
};

const struct workload transactions_workload = {"transactions", generate, reaches};
