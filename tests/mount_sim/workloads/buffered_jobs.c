/* SPDX-License-Identifier: MIT */
/*
 * buffered_jobs.c - sessions of scripts, services and strangers on a writer that loses changes.
 *
 * The volumes are v and w, and d is a plain directory. Programs work in v, since a path through the
 * mount's root needs a quorum. Each session writes at the start, so that some of its changes are
 * lost, and goes on before, at and long after the loss. Most names are new, so the order of calls
 * is quick to find.
 */
#include <stdio.h>

#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/buffered_faults.h"
#include "workloads/plan.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

enum { FILE_FD = 3, KEPT_FD = 4, LOCK_FD = 5, PATH_BYTES = 16 };

struct path {
    char text[PATH_BYTES];
};

static struct {
    int node;
    uint64_t commands;
    bool has_two_volumes;
    unsigned names, think_us;
} style;

/* ---- Parts. A directory is the beginning of a path: "", "/w/" or "/d/". ---- */

static const char *any_volume(void)
{
    return style.has_two_volumes && plan_chance(3) ? "/w/" : "";
}

static struct path new_path(const char *directory)
{
    struct path path;
    snprintf(path.text, sizeof(path.text), "%sf%u", directory, (uint16_t)++style.names);
    return path;
}

static struct path old_file(const char *directory)
{
    const struct path path = new_path(directory);
    plan_line("file %s%s %s", *directory ? "" : "v/", path.text + (*directory != 0), plan_token());
    return path;
}

static void think(struct plan_program *p)
{
    if (style.think_us)
        plan_step(p, "sleep %uus", plan_below(style.think_us));
}

/* Until the midst of the silence, the loss, or some time after it. */
static void linger(struct plan_program *p)
{
    if (plan_chance(4)) {
        plan_step(p, "sleep %uus", plan_any_us(6 * SECOND));
        return;
    }
    plan_step(p, "after lost");
    if (!plan_chance(4))
        plan_step(p, "sleep %uus", plan_any_us(SECOND));
}

/* ---- Commands ---- */

static void create(struct plan_program *p)
{
    const struct path path = new_path(any_volume());
    plan_step(p, "put %s %s", path.text, plan_token());
}

static void append_to_log(struct plan_program *p)
{
    const char *volume = any_volume();
    plan_step(p, "append %slog %s", volume, plan_token());
}

static void save_and_sync(struct plan_program *p)
{
    const struct path path = new_path(any_volume());
    plan_step(p, "open %d %s O_RDWR|O_CREAT%s", FILE_FD, path.text,
              plan_chance(4) ? "|O_SYNC" : "");
    plan_step(p, "&& write %d %s", FILE_FD, plan_token());
    plan_weak_spot(p);
    plan_step(p, "&& fsync %d", FILE_FD);
}

static void write_then_move(struct plan_program *p)
{
    const char *volume = any_volume();
    const struct path temporary = new_path(volume);
    plan_step(p, "put %s %s", temporary.text, plan_token());
    think(p);
    const struct path target = old_file(volume);
    plan_step(plan_child(p, "&& run"), "rename %s %s", temporary.text, target.text);
}

/* The copy is made by this process, or by a child. */
static void copy_then_remove(struct plan_program *p)
{
    const struct path source = old_file("/d/");
    create(plan_chance(2) ? p : plan_child(p, "run"));
    plan_weak_spot(p);
    if (plan_chance(3))
        plan_step(p, "&& rename %s %s", source.text,
                  plan_chance(2) ? old_file("/d/").text : new_path("/d/").text);
    else
        plan_step(p, "&& unlink %s", source.text);
}

static void remove_there(struct plan_program *p)
{
    plan_step(p, "unlink %s", old_file(any_volume()).text);
}

static void remove_elsewhere(struct plan_program *p)
{
    plan_step(p, "unlink %s", old_file("/d/").text);
}

static void write_elsewhere(struct plan_program *p)
{
    plan_step(p, "put %s %s", new_path("/d/").text, plan_token());
}

static void truncate_there(struct plan_program *p)
{
    plan_step(p, "truncate %s 1", old_file(any_volume()).text);
}

static void sync_volume(struct plan_program *p)
{
    plan_weak_spot(p);
    plan_step(p, "sync %s", *any_volume() ? "/w" : ".");
}

static void sync_node(struct plan_program *p)
{
    plan_step(p, "open %d /.status O_RDONLY", FILE_FD);
    if (plan_chance(3))
        linger(p);
    plan_step(p, "&& fsync %d", FILE_FD);
}

static void read_log(struct plan_program *p)
{
    plan_step(p, "cat %slog", any_volume());
}

/* Those that are buffered come first. */
static void (*const commands[])(struct plan_program *p) = {
    create,        append_to_log,    write_then_move,  remove_there,    truncate_there,
    save_and_sync, copy_then_remove, remove_elsewhere, write_elsewhere, sync_volume,
    sync_volume,   sync_node,        read_log,
};
enum { BUFFERED_COMMANDS = 5, COMMANDS = sizeof(commands) / sizeof(commands[0]) };

static void any_command(struct plan_program *p)
{
    commands[swarm_member(style.commands)](p);
}

static void buffered_command(struct plan_program *p)
{
    commands[swarm_member(style.commands & ((1 << BUFFERED_COMMANDS) - 1))](p);
}

/* As a builtin, a command, a command of a subshell, an orphan, a thread, or in its own session. */
static void run(struct plan_program *shell, void (*command)(struct plan_program *p))
{
    think(shell);
    const unsigned way = plan_below(12);
    struct plan_program *p = way < 2 ? shell : plan_child(shell, "run");
    if (way == 5) {
        struct plan_program *process = p;
        p = plan_child(process, "thread");
        plan_step(process, "wait %s", p->name);
    }
    if (way == 2 || way == 3)
        p = plan_child(p, way == 2 ? "run" : "fork");
    if (way == 3)
        plan_step(p, "sleep %uus", plan_any_us(SECOND));
    if (way == 4)
        plan_step(p, "setsid");
    command(p);
}

static void run_some(struct plan_program *shell, void (*command)(struct plan_program *p))
{
    for (unsigned i = 1 + plan_below(3); i > 0; i--)
        run(shell, command);
}

/* ---- Sessions ---- */

/* It ends with a stamp. */
static void script(struct plan_program *shell)
{
    if (plan_chance(2))
        plan_step(shell, "stop-on-error");
    run_some(shell, buffered_command);
    linger(shell);
    run_some(shell, any_command);
    run(shell, create);
}

/* As make -j, or a shell's background jobs. Their parent may exit first. */
static void parallel_scripts(struct plan_program *shell)
{
    struct plan_program *first = plan_child(shell, "fork");
    script(first);
    struct plan_program *second = plan_child(shell, "fork");
    linger(second);
    run_some(second, any_command);
    if (plan_chance(3))
        return;
    plan_step(shell, "wait %s", first->name);
    run_some(shell, any_command);
}

/* It restarts its service until the errors end. */
static void supervisor(struct plan_program *shell)
{
    run_some(shell, buffered_command);
    linger(shell);
    for (unsigned i = 2 + plan_below(3); i > 0; i--) {
        run(shell, plan_chance(4) ? any_command : buffered_command);
        plan_step(shell, "sleep %ums", PLAN_ONE_OF(100, 3000, 6000, 9000));
    }
}

/* It goes on after errors: as rm -r with one file after another, or as a service with the same. */
static void remover(struct plan_program *shell)
{
    const char *directory = plan_chance(3) ? any_volume() : "/d/";
    const struct path same = old_file(directory);
    const bool repeats = plan_chance(2);
    run_some(shell, buffered_command);
    linger(shell);
    for (unsigned i = 3 + plan_below(2); i > 0; i--) {
        const struct path path = repeats ? same : old_file(directory);
        struct plan_program *p = plan_child(shell, "run");
        if (plan_chance(2)) {
            plan_step(p, "unlink %s", path.text);
        } else {
            const struct path temporary = new_path(directory);
            plan_step(p, "put %s %s", temporary.text, plan_token());
            plan_step(p, "&& rename %s %s", temporary.text, path.text);
        }
        plan_step(shell, "sleep %ums", PLAN_ONE_OF(4000, 6000, 9000));
    }
}

/* One process makes the changes and learns of the loss, and its session goes on. */
static void service(struct plan_program *shell)
{
    struct plan_program *p = plan_child(shell, "run");
    for (unsigned i = 1 + plan_below(3); i > 0; i--)
        append_to_log(p);
    linger(p);
    any_command(p);
    run_some(p, any_command);
    run_some(shell, any_command);
}

/* It keeps a file open through the loss, and may pass it on. */
static void holder(struct plan_program *p)
{
    const bool writes = !plan_chance(3);
    const char *volume = any_volume();
    const struct path path = writes && plan_chance(2) ? new_path(volume) : old_file(volume);
    plan_step(p, "open %d %s %s", KEPT_FD, path.text, writes ? "O_RDWR|O_CREAT" : "O_RDONLY");
    for (unsigned i = 1 + plan_below(3); i > 0; i--) {
        struct plan_program *user =
            plan_chance(2) ? p : plan_child(p, plan_chance(2) ? "run" : "fork");
        if (user != p && plan_chance(3))
            plan_step(user, "setsid");
        if (!plan_chance(4))
            linger(user);
        if (plan_chance(3))
            plan_step(user, plan_chance(2) ? "fsync %d" : "read %d 8", KEPT_FD);
        else if (writes)
            plan_step(user, "write %d %s", KEPT_FD, plan_token());
        if (plan_chance(2))
            plan_step(user, "close %d", KEPT_FD);
        any_command(user);
    }
}

/*
 * It holds a lock in the volume or elsewhere while it or its commands write. A helper may take and
 * release that, as flock(1) does for a shell.
 */
static void locker(struct plan_program *shell)
{
    const struct path path = old_file(plan_chance(3) ? any_volume() : "/d/");
    const bool has_helpers = plan_chance(2);
    plan_step(shell, "open %d %s O_RDWR", LOCK_FD, path.text);
    if (!plan_chance(6))
        plan_step(has_helpers ? plan_child(shell, "run") : shell, "flock %d LOCK_EX", LOCK_FD);
    plan_step(shell, "sleep 50ms");
    if (plan_chance(2))
        buffered_command(shell);
    else if (plan_chance(2))
        run_some(shell, buffered_command);
    if (plan_chance(2))
        linger(shell);
    plan_weak_spot(shell);
    plan_step(has_helpers ? plan_child(shell, "run") : shell, "flock %d LOCK_UN", LOCK_FD);
    run(shell, any_command);
}

/* It only asks whether all is durable, perhaps in two threads. */
static void bystander(struct plan_program *p)
{
    struct plan_program *thread = plan_chance(2) ? plan_child(p, "thread") : NULL;
    if (thread) {
        plan_step(thread, "open %d . O_RDONLY|O_DIRECTORY", KEPT_FD);
        linger(thread);
        plan_step(thread, "fsync %d", KEPT_FD);
    }
    linger(p);
    for (unsigned i = 1 + plan_below(2); i > 0; i--)
        sync_volume(p);
    if (thread)
        plan_step(p, "wait %s", thread->name);
    run_some(p, any_command);
}

/* Its commands start after the loss. */
static void stranger(struct plan_program *shell)
{
    plan_step(shell, "after lost");
    plan_step(shell, "sleep %uus", plan_any_us(2 * SECOND));
    run_some(shell, any_command);
    sync_volume(plan_child(shell, "run"));
}

static void (*const sessions[])(struct plan_program *p) = {
    script, parallel_scripts, supervisor, remover, service, holder, locker, bystander, stranger,
};
enum { WRITING_SESSIONS = 5, SESSIONS = sizeof(sessions) / sizeof(sessions[0]) };

/* ---- A seed ---- */

/* The others get their files and locks before the first change is accepted. */
static void add_session(unsigned kind)
{
    struct plan_program *leader = plan_program(style.node, "v");
    if (kind < WRITING_SESSIONS)
        plan_step(leader, "sleep 60ms");
    sessions[kind](leader);
}

static void generate(void)
{
    swarm_options();
    style.node = (int)plan_below(NODES);
    style.commands = swarm_subset(BUFFERED_COMMANDS);
    for (int draws = 0; draws < 2; draws++)
        style.commands |= swarm_subset(COMMANDS - BUFFERED_COMMANDS) << BUFFERED_COMMANDS;
    style.has_two_volumes = plan_chance(3);
    style.think_us = PLAN_ONE_OF(0, 2 * MS, 20 * MS, 100 * MS);
    style.names = 0;
    if (!plan_chance(8))
        plan_line("option eager");
    plan_line("directory d");
    plan_line("buffered-volume v");
    if (style.has_two_volumes)
        plan_line("buffered-volume w");

    add_session(plan_below(WRITING_SESSIONS));
    for (unsigned i = plan_below(4); i > 0; i--)
        add_session(plan_chance(3) ? plan_below(SESSIONS)
                                   : WRITING_SESSIONS + plan_below(SESSIONS - WRITING_SESSIONS));
    struct plan_program *watch = plan_program(style.node, NULL);
    plan_step(watch, "await-at-most 12s n%d reports loss", style.node + 1);
    plan_step(watch, "mark lost");

    const char *const volumes[] = {"v", style.has_two_volumes && !plan_chance(3) ? "w" : NULL,
                                   NULL};
    buffered_faults_plan_loss(style.node, volumes, 3);
    buffered_faults_add(PLAN_ONE_OF(0, 0, 0, 1, 2));
}

static const char *const reaches[] = {
    "must fail: victim",
    "must fail: old-descriptor",
    "must fail: job",
    "must fail: bystander",
    "must fail: unreported-loss",
    "must fail: status-after-loss",
    "must fail: lock-ended-with-loss",
    "excuse: creation-lost",
    NULL,
};

const struct workload buffered_jobs_workload = {"buffered-jobs", generate, reaches};
