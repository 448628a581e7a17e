/* SPDX-License-Identifier: MIT */
/* steps_processes.c - the steps that start, signal and end processes and threads. */
#include <errno.h>
#include <string.h>

#include "base/number.h"
#include "machine/clock.h"
#include "schedule/interpreter.h"
#include "schedule/outcome.h"

enum { OTHER_USER = 1000 };

static int64_t step_fork(struct actor *actor, const struct argument *a)
{
    interpreter_start(actor_fork(actor, a[0].program->name), a[0].program);
    return 0;
}

static int64_t step_thread(struct actor *actor, const struct argument *a)
{
    interpreter_start(actor_clone_thread(actor, a[0].program->name), a[0].program);
    return 0;
}

static int64_t step_wait(struct actor *actor, const struct argument *a)
{
    const struct actor *other = actor_of(a[0].program);
    if (!other)
        return -ECHILD;
    const int status = other->process == actor->process ? sys_join(actor->task, other->task)
                                                        : sys_wait(actor->task, other->task);
    return status < 0 ? status : other->status < 0 ? other->status : 0;
}

static int64_t step_run(struct actor *actor, const struct argument *a)
{
    step_fork(actor, a);
    return step_wait(actor, a);
}

static int64_t step_exec(struct actor *actor, const struct argument *a)
{
    (void)a;
    actor_exec(actor);
    return 0;
}

static int64_t step_setsid(struct actor *actor, const struct argument *a)
{
    (void)a;
    const int status = sys_setsid(actor->task);
    if (status >= 0)
        actor->process->record->left_session = history_now();
    return status < 0 ? status : 0;
}

static int64_t step_drop_root(struct actor *actor, const struct argument *a)
{
    (void)a;
    return sys_setuid(actor->task, OTHER_USER, OTHER_USER);
}

static int64_t step_kill(struct actor *actor, const struct argument *a)
{
    (void)actor;
    struct actor *victim = actor_of(a[0].program);
    if (!victim || victim->task->phase >= TASK_EXITS)
        return -ESRCH;
    actor_kill(victim);
    return 0;
}

static int64_t step_interrupt(struct actor *actor, const struct argument *a)
{
    (void)actor;
    struct actor *victim = actor_of(a[0].program);
    if (!victim || victim->task->phase >= TASK_EXITS)
        return -ESRCH;
    victim->may_be_interrupted = true;
    task_interrupt(victim->task);
    return 0;
}

static int64_t step_alarm(struct actor *actor, const struct argument *a)
{
    actor->may_be_interrupted = a[0].number != 0;
    sys_alarm(actor->task, (uint64_t)a[0].number);
    return 0;
}

static int64_t step_stop_on_error(struct actor *actor, const struct argument *a)
{
    (void)a;
    actor->stops_on_error = true;
    return 0;
}

static int64_t step_exit(struct actor *actor, const struct argument *a)
{
    (void)a;
    actor->must_exit = true;
    return 0;
}

/* ---- What makes a process hard to examine. Its later children inherit it. ---- */

static int64_t obstruct(struct actor *actor)
{
    task_set_obstacles(actor->task, actor->process->record->obstacles);
    return 0;
}

static int64_t step_hide(struct actor *actor, const struct argument *a)
{
    static const char *const ways[] = {
        [TASK_CLOSED] = "closed", [TASK_UNLISTED] = "unlisted", [TASK_FOREIGN] = "foreign"};
    enum task_visibility way = TASK_CLOSED;
    while (way <= TASK_FOREIGN && strcmp(ways[way], a[0].text) != 0)
        way++;
    if (way > TASK_FOREIGN)
        fail("a process hides as closed, unlisted or foreign, and not as %s", a[0].text);
    actor->process->record->obstacles.visibility = way;
    return obstruct(actor);
}

static int64_t step_block(struct actor *actor, const struct argument *a)
{
    struct task_obstacles obstacles = actor->process->record->obstacles;
    raise_to(&obstacles.blocks_until_us, clock_us + (uint64_t)a[0].number);
    if (a[0].number >= SECOND / 2) /* a shorter wait must make no difference */
        actor->process->record->obstacles = obstacles;
    task_set_obstacles(actor->task, obstacles);
    return 0;
}

static int64_t step_pad(struct actor *actor, const struct argument *a)
{
    actor->process->record->obstacles.padding = (int)a[0].number;
    return obstruct(actor);
}

const struct step_type process_steps[] = {
    {"fork PROGRAM", step_fork, .arguments = {ARGUMENT_NEW_PROGRAM}, .keeps_status = true},
    {"thread PROGRAM", step_thread, .arguments = {ARGUMENT_NEW_PROGRAM}, .keeps_status = true},
    {"wait PROGRAM: for a child or a thread; gives its status", step_wait,
     .arguments = {ARGUMENT_PROGRAM}},
    {"run PROGRAM: fork and wait", step_run, .arguments = {ARGUMENT_NEW_PROGRAM}},
    {"exec", step_exec, .keeps_status = true},
    {"setsid", step_setsid, .keeps_status = true},
    {"drop-root: it becomes the one other user", step_drop_root, .keeps_status = true},
    {"kill PROGRAM: SIGKILL, also on another node", step_kill, .arguments = {ARGUMENT_PROGRAM},
     .keeps_status = true},
    {"interrupt PROGRAM: a signal with a handler", step_interrupt, .arguments = {ARGUMENT_PROGRAM},
     .keeps_status = true},
    {"alarm DURATION: such a signal for itself; 0s cancels it", step_alarm,
     .arguments = {ARGUMENT_DURATION}, .keeps_status = true},
    {"hide closed|unlisted|foreign: from the daemon (kernel/task.h)", step_hide,
     .arguments = {ARGUMENT_TEXT}, .keeps_status = true},
    {"block DURATION: reading its descriptors in /proc waits", step_block,
     .arguments = {ARGUMENT_DURATION}, .keeps_status = true},
    {"pad COUNT: it has so many other descriptors below its own, and above", step_pad,
     .arguments = {ARGUMENT_COUNT}, .keeps_status = true},
    {"stop-on-error: as set -e", step_stop_on_error, .keeps_status = true},
    {"exit", step_exit, .keeps_status = true},
    {0},
};
