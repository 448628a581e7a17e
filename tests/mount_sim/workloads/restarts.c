/* SPDX-License-Identifier: MIT */
/*
 * restarts.c - programs that hold something while their daemon is replaced, beside ordinary shells.
 *
 * A holder gets into a state that a handover or the ledger must describe, and lingers there. It
 * then uses what it holds, while a rival on any node may have changed the file.
 */
#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/file_commands.h"
#include "workloads/restart_faults.h"
#include "workloads/workloads.h"

enum { MOST_HOLDERS = 4, MOST_LINES = 6 };

static const struct aim aims[] = {
    {"proposes *", 10},
    {"commits *", 10},
    {"applies *", 20},
    {"asks index", 12},
    {"receives OPEN", 6},
    {"receives WRITE", 6},
    {"receives READ", 6},
    {"receives FLUSH", 6},
    {"receives RELEASE", 6},
    {"receives *", 60},
    {"answers *", 60},
    {"loses leader", 1},
    {0},
};

static const char *any_name(void)
{
    return plan_chance(2) ? "a" : "b";
}

/* A gap that begins here is met by the next call, or is over by then. */
static void linger(struct plan_program *p)
{
    plan_weak_spot(p);
    if (plan_chance(4))
        plan_step(p, "await-at-most 3s n%d recovers", p->node + 1);
    else
        plan_step(p, "sleep %uus", plan_any_us(plan_chance(4) ? 3 * SECOND : 50 * MS));
}

/* ---- Holders. Each goes on after an error. ---- */

/* A line that was applied twice would show. */
static void keep_log(struct plan_program *p)
{
    plan_step(p, "open 3 %s O_WRONLY|O_CREAT|O_APPEND", plan_chance(2) ? "log" : any_name());
    for (unsigned lines = 2 + plan_below(MOST_LINES); lines > 0; lines--) {
        plan_weak_spot(p);
        plan_step(p, "write 3 %s", plan_token());
    }
    plan_step(p, "fsync 3");
}

static void read_slowly(struct plan_program *p)
{
    plan_step(p, "open 3 %s O_RDONLY", any_name());
    plan_step(p, "read 3 %d", PLAN_TOKEN_BYTES);
    linger(p);
    plan_step(p, "read 3 %d", PLAN_TOKEN_BYTES);
    linger(p);
    plan_step(p, "read-all 3");
    plan_step(p, "seek 3 0");
    plan_step(p, "read-all 3");
}

static void rewrite_slowly(struct plan_program *p)
{
    static const char *const modes[] = {"O_WRONLY", "O_RDWR", "O_WRONLY|O_APPEND"};
    const char *name = plan_chance(3) ? "c" : any_name();
    plan_step(p, "open 3 %s %s|O_CREAT|O_TRUNC", name, modes[PLAN_ONE_OF(0, 0, 1, 2)]);
    for (unsigned parts = plan_below(4); parts > 0; parts--) {
        linger(p);
        plan_step(p, "write 3 %s", plan_token());
        if (plan_chance(6))
            plan_step(p, "fsync 3");
    }
    linger(p);
    plan_step(p, "close 3");
}

/* As a database does. */
static void update_in_place(struct plan_program *p)
{
    plan_step(p, "open 3 %s O_RDWR", any_name());
    for (unsigned rounds = 1 + plan_below(3); rounds > 0; rounds--) {
        plan_step(p, "write 3 %s", plan_token());
        linger(p);
        plan_step(p, plan_chance(2) ? "fstat 3" : "read 3 2");
    }
    plan_step(p, "fsync 3");
}

static void keep_removed_file(struct plan_program *p)
{
    const char *name = any_name();
    plan_step(p, "open 3 %s %s", name, plan_chance(2) ? "O_RDWR" : "O_RDONLY");
    plan_weak_spot(p);
    plan_step(p, "unlink %s", name);
    linger(p);
    plan_step(p, "read-all 3");
}

/* It has no descriptor, so it goes on in a new mount. */
static void come_back(struct plan_program *p)
{
    for (unsigned rounds = 1 + plan_below(3); rounds > 0; rounds--) {
        plan_step(p, "await-at-most 8s n%d recovers", p->node + 1);
        plan_step(p, "chdir /d");
        plan_step(p, "append %s %s", any_name(), plan_token());
    }
}

static void (*const holders[])(struct plan_program *p) = {
    keep_log, read_slowly, rewrite_slowly, update_in_place, keep_removed_file, come_back,
};

static void add_rival(int node)
{
    struct plan_program *p = plan_program(node, "d");
    for (unsigned count = 1 + plan_below(3); count > 0; count--) {
        if (plan_chance(2))
            plan_step(p, "await-at-most 3s * loses daemon");
        else
            plan_step(p, "sleep %uus", plan_any_us(plan_chance(3) ? 5 * SECOND : 50 * MS));
        file_commands_add(plan_child(p, "run"));
    }
}

static void add_holders(void)
{
    const uint64_t kinds = swarm_subset(sizeof(holders) / sizeof(holders[0]));
    const int home = (int)plan_below(NODES);
    for (unsigned count = 1 + plan_below(MOST_HOLDERS); count > 0; count--)
        holders[swarm_member(kinds)](plan_program(home, "d"));
    for (unsigned count = plan_below(3); count > 0; count--)
        add_rival((int)plan_below(NODES));
}

static void generate(void)
{
    swarm_options();
    plan_line("directory d");
    file_commands_begin("d");
    if (plan_chance(3))
        file_commands_add_shells("d");
    else
        add_holders();
    if (plan_chance(8))
        plan_step(plan_program((int)plan_below(NODES), NULL), "change-before-start %s",
                  plan_chance(2) ? "store.db" : "options");
    restart_faults_add(PLAN_ONE_OF(1, 1, 2, 3), aims);
    swarm_faults(PLAN_ONE_OF(0, 0, 0, 1, 2), swarm_cluster_faults, aims);
}

static const char *const reaches[] = {
    "gap: restart",
    "gap: planned stop",
    "gap: stop",
    "gap: crash",
    "gap with a further crash: restart",
    "gap with a further crash: planned stop",
    "gap with a further crash: crash",
    "excuse: change-at-crash",
    "excuse: value-at-crash",
    "excuse: removed-at-crash",
    "excuse: version-at-crash",
    "excuse: mount-ended",
    "excuse: no-keeper",
    "excuse: daemon-stuck",
    NULL,
};

const struct workload restarts_workload = {"restarts", generate, reaches};
