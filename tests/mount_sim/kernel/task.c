/* SPDX-License-Identifier: MIT */
#include "kernel/task.h"

#include <errno.h>
#include <sys/syscall.h>

#include "base/memory.h"
#include "kernel/open_files.h"
#include "kernel/signals.h"
#include "machine/fiber.h"
#include "machine/random.h"
#include "schedule/outcome.h"

enum {
    PIDS_PER_NODE = 10000,
    /* Two ticks of the clock that gives start times. Linux needs longer to get through its IDs. */
    REUSE_AFTER_US = 20 * MS,
};

/* ---- Birth ---- */

struct task *task_find(pid_t id)
{
    const int node = (id - KERNEL_FIRST_PID) / PIDS_PER_NODE;
    if (id < KERNEL_FIRST_PID || node >= NODES)
        return NULL;
    list_for_each_entry (struct task, t, &kernels[node].tasks, link)
        if (t->id == id && t->phase != TASK_GONE)
            return t;
    return NULL;
}

/* An ID is also in use while it names a session. */
static bool is_reusable(int node, pid_t id)
{
    list_for_each_entry (struct task, t, &kernels[node].tasks, link)
        if ((t->id == id || t->process->session == id) &&
            (t->phase != TASK_GONE || t->gone_us + REUSE_AFTER_US > clock_us))
            return false;
    return true;
}

static pid_t new_id(int node)
{
    struct kernel *kernel = &kernels[node];
    if (kernel->options.reuses_pids)
        list_for_each_entry (struct task, t, &kernels[node].tasks, link)
            if (t->phase == TASK_GONE && is_reusable(node, t->id))
                return t->id;
    if (++kernel->pids == PIDS_PER_NODE)
        fail("simulator: too many tasks");
    return KERNEL_FIRST_PID + node * PIDS_PER_NODE + (pid_t)kernel->pids;
}

static struct task *new_task(int node, pid_t id, struct task_group *process)
{
    struct task *t = memory_zalloc(sizeof(*t));
    *t = (struct task){.id = id, .node = node, .process = process};
    process->threads++;
    list_push_back(&kernels[node].tasks, &t->link);
    return t;
}

struct task *task_spawn(int node, uid_t user, gid_t group)
{
    struct task_group *process = memory_zalloc(sizeof(*process));
    const pid_t id = new_id(node);
    *process = (struct task_group){.id = id,
                                   .session = id,
                                   .started_us = clock_us,
                                   .lock_owner = kernel_new_lock_owner(node),
                                   .user = user,
                                   .group = group};
    return new_task(node, id, process);
}

struct task *sys_fork(struct task *t)
{
    struct task_group *parent = t->process;
    struct task *child = task_spawn(t->node, parent->user, parent->group);
    struct task_group *process = child->process;
    process->parent = parent;
    process->session = parent->session;
    process->obstacles = parent->obstacles;
    process->directory = parent->directory ? dentry_get(parent->directory) : NULL;
    for (int fd = 0; fd < TASK_DESCRIPTORS; fd++) {
        process->files[fd] = open_file_get(t, fd);
        process->closes_on_exec[fd] = parent->closes_on_exec[fd];
    }
    return child;
}

struct task *sys_clone_thread(struct task *t)
{
    struct task *thread = new_task(t->node, new_id(t->node), t->process);
    thread->must_exit = t->must_exit;
    return thread;
}

/* ---- Changes ---- */

/* Sessions stand for process groups too, and a group's leader cannot leave it. */
int sys_setsid(struct task *t)
{
    if (t->process->session == t->process->id)
        return -EPERM;
    t->process->session = t->process->id;
    return 0;
}

int sys_setuid(struct task *t, uid_t user, gid_t group)
{
    if (t->process->user != 0)
        return -EPERM;
    t->process->user = user;
    t->process->group = group;
    return 0;
}

void task_set_obstacles(struct task *t, struct task_obstacles obstacles)
{
    t->process->obstacles = obstacles;
}

pid_t task_visible_id(const struct task *t, pid_t id)
{
    return t->process->obstacles.visibility == TASK_FOREIGN ? 0 : id;
}

static void kill_other_threads(const struct task *t)
{
    list_for_each_entry (struct task, other, &kernels[t->node].tasks, link) {
        if (other == t || other->process != t->process || other->phase >= TASK_EXITS)
            continue;
        other->must_exit = true;
        fiber_wake(other);
    }
}

/* Later point releases of 6.1 and 6.12 close the descriptors before they lock /proc out. */
int sys_exec(struct task *t)
{
    if (t->id != t->process->id)
        fail("simulator: exec by another thread than the first is not modelled");
    signals_enter(t, SYS_execve, 0, 0, 0);
    kill_other_threads(t);
    while (t->process->threads > 1 && !signals_are_fatal(t))
        signals_wait(t, NEVER);
    if (signals_are_fatal(t))
        return signals_leave(t, -EINTR);
    if (random_chance("exec closes first", (uint64_t)t->id, 2))
        open_files_close(t, true);
    t->phase = TASK_EXECUTES;
    open_files_close(t, true);
    fiber_preempt();
    t->phase = TASK_LIVES;
    fiber_wake(&t->phase);
    return signals_leave(t, 0);
}

/* ---- Exit ---- */

static void reap(struct task *t)
{
    t->phase = TASK_GONE;
    t->gone_us = clock_us;
}

static void wake_threads(int node, const struct task_group *process)
{
    list_for_each_entry (struct task, t, &kernels[node].tasks, link)
        if (t->process == process && t->phase == TASK_LIVES && t->is_in_call)
            fiber_wake(t);
}

static bool is_waitable(const struct task *t)
{
    return t->phase == TASK_ZOMBIE && t->process->has_exited;
}

/* init adopts its children, and reaps what has ended. */
static void end_process(int node, struct task_group *process)
{
    process->has_exited = true;
    list_for_each_entry (struct task, t, &kernels[node].tasks, link) {
        if (t->process->parent == process)
            t->process->parent = NULL;
        if (is_waitable(t) && !t->process->parent)
            reap(t);
    }
    wake_threads(node, process->parent);
}

void sys_exit(struct task *t)
{
    struct task_group *process = t->process;
    signals_enter(t, SYS_exit, 0, 0, 0);
    t->must_exit = false;
    t->alarm_us = 0;
    t->phase = TASK_EXITS;
    fiber_preempt();
    const bool is_last = --process->threads == 0;
    if (is_last) {
        open_files_close(t, false);
        kernel_free_lock_owner(t->node, process->lock_owner);
        dentry_put(process->directory);
        process->directory = NULL;
        fiber_preempt(); /* the daemon may see a RELEASE before the exit has ended */
    }
    signals_leave(t, 0);
    t->phase = TASK_ZOMBIE;
    if (t->id != process->id)
        reap(t);
    if (is_last)
        end_process(t->node, process);
    else
        wake_threads(t->node, process);
}

void sys_exit_group(struct task *t)
{
    kill_other_threads(t);
    sys_exit(t);
}

/* Its ID, 0 if it is still running, or -ECHILD. */
static pid_t try_to_reap(const struct task *t, const struct task *child)
{
    pid_t result = -ECHILD;
    list_for_each_entry (struct task, other, &kernels[t->node].tasks, link) {
        if (other->process->parent != t->process || other->id != other->process->id ||
            other->phase == TASK_GONE || (child && other->process != child->process))
            continue;
        if (is_waitable(other)) {
            reap(other);
            return other->id;
        }
        result = 0;
    }
    return result;
}

pid_t sys_wait(struct task *t, const struct task *child)
{
    signals_enter(t, SYS_wait4, child ? child->id : -1, 0, 0);
    for (;;) {
        const pid_t result = try_to_reap(t, child);
        if (result != 0 || signals_are_pending(t))
            return signals_leave(t, result ? result : -EINTR);
        signals_wait(t, NEVER);
    }
}

int sys_join(struct task *t, const struct task *thread)
{
    signals_enter(t, SYS_futex, 0, 0, 0);
    while (thread->phase < TASK_ZOMBIE && !signals_are_fatal(t))
        signals_wait(t, NEVER);
    return signals_leave(t, thread->phase < TASK_ZOMBIE ? -EINTR : 0);
}
