/* SPDX-License-Identifier: MIT */
/* buffered_files.c - the shells of files.c in a buffered volume, whose nodes recall each other. */
#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/buffered_faults.h"
#include "workloads/file_commands.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

enum { FILE_FD = 3, MOST_TOKENS = 6 };

/* As a linker or a database, it reads back what it has written. */
static void add_editor(int node)
{
    struct plan_program *p = plan_program(node, "v");
    plan_step(p, "open %d e O_RDWR|O_CREAT%s", FILE_FD, plan_chance(4) ? "|O_TRUNC" : "");
    for (unsigned i = 4 + plan_below(10); i > 0; i--) {
        const unsigned offset = plan_below(MOST_TOKENS) * PLAN_TOKEN_BYTES;
        const unsigned kind = plan_below(10);
        file_commands_pause(p);
        if (plan_chance(2))
            plan_step(p, "seek %d %u", FILE_FD, offset);
        if (kind < 4)
            plan_step(p, "write %d %s", FILE_FD, plan_token());
        else if (kind < 7)
            plan_step(p, "read %d %u", FILE_FD, 1 + offset);
        else if (kind == 7)
            plan_step(p, "ftruncate %d %u", FILE_FD, offset);
        else if (kind == 8)
            plan_step(p, "cat e");
        else
            plan_step(p, plan_chance(2) ? "fstat %d" : "fsync %d", FILE_FD);
    }
}

static void add_operator(int node)
{
    struct plan_program *p = plan_program(node, NULL);
    plan_step(p, "await-at-most 1s * accepts * #%u", 1 + plan_below(4));
    if (plan_chance(2))
        plan_step(p, "set-volume v buffered=no");
    else
        plan_step(p, "set-volume v %s", plan_chance(2) ? "quota=20" : "max_files=3");
}

/* None of its calls may recall the volume. */
static void add_monitor(int node)
{
    static const char *const steps[] = {"statfs v", "statfs v/fixed", "sync v", "chdir /v"};
    struct plan_program *p = plan_program(node, NULL);
    plan_line("directory v/fixed");
    plan_step(p, "await-at-most 1s * accepts * #%u", 1 + plan_below(4));
    plan_step(p, "sleep %uus", plan_below(20 * MS));
    plan_step(p, "%s", steps[plan_below(sizeof(steps) / sizeof(*steps))]);
}

static void generate(void)
{
    swarm_options();
    if (!plan_chance(4))
        plan_line("option eager");
    plan_line("buffered-volume v");
    file_commands_begin("v");
    if (plan_chance(3))
        names_mix_in("v");
    else if (plan_chance(5))
        transactions_mix_in();
    file_commands_add_shells("v");
    const int node = (int)plan_below(NODES);
    for (unsigned i = plan_below(3); i > 0; i--)
        add_editor(plan_chance(4) ? (int)plan_below(NODES) : node);
    if (plan_chance(5))
        add_operator((int)plan_below(NODES));
    if (plan_chance(4))
        add_monitor((int)plan_below(NODES));
    if (plan_chance(6))
        buffered_faults_plan_loss((int)plan_below(NODES), (const char *[]){"v", NULL}, 6);
    buffered_faults_add(PLAN_ONE_OF(0, 0, 1, 1, 2, 3));
}

static const char *const reaches[] = {
    "accepted: CREATE",
    "accepted: WRITE",
    "accepted: SETATTR",
    "accepted: MKDIR",
    "accepted: RENAME",
    "accepted: UNLINK",
    "accepted: END_REWRITE",
    "excuse: writer-unreachable",
    "excuse: writer-silent",
    "excuse: quota",
    NULL,
};

const struct workload buffered_files_workload = {"buffered-files", generate, reaches};
