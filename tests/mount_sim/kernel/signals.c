/* SPDX-License-Identifier: MIT */
#include "kernel/signals.h"

#include <errno.h>
#include <signal.h>
#include <sys/syscall.h>

#include "kernel/state.h"
#include "machine/fiber.h"
#include "machine/random.h"

static bool alarm_is_due(const struct task *t)
{
    return t->alarm_us && t->alarm_us <= clock_us;
}

static void run_handler(struct task *t)
{
    t->is_signalled = false;
    if (alarm_is_due(t))
        t->alarm_us = 0;
}

void signals_enter(struct task *t, long call, long first, long second, long third)
{
    run_handler(t);
    t->is_in_call = true;
    t->call = call;
    t->arguments[0] = first;
    t->arguments[1] = second;
    t->arguments[2] = third;
    t->entered_us = clock_us;
}

int signals_leave(struct task *t, long result)
{
    run_handler(t);
    t->is_in_call = false;
    return (int)result;
}

/* The fatal signal that was sent to a process stays pending during its exit. */
bool signals_are_pending(const struct task *t)
{
    return t->must_exit || t->process->fatal_signal || t->is_signalled || alarm_is_due(t);
}

bool signals_are_fatal(const struct task *t)
{
    return t->must_exit;
}

void signals_wait(struct task *t, uint64_t until_us)
{
    fiber_wait(t, t->alarm_us > clock_us && t->alarm_us < until_us ? t->alarm_us : until_us);
}

/* Either signal gives each thread a SIGKILL, but that is gone once the thread begins to exit. */
void task_kill(struct task *t)
{
    struct task_group *process = t->process;
    if (process->threads == 0)
        return;
    if (!process->fatal_signal)
        process->fatal_signal =
            (int)RANDOM_ONE_OF("fatal signal", (uint64_t)process->id, SIGKILL, SIGTERM);
    list_for_each_entry (struct task, thread, &kernels[t->node].tasks, link) {
        if (thread->process != process || thread->phase >= TASK_EXITS)
            continue;
        thread->must_exit = true;
        fiber_wake(thread);
    }
}

void task_interrupt(struct task *t)
{
    if (!t->is_in_call || t->phase >= TASK_EXITS)
        return;
    t->is_signalled = true;
    fiber_wake(t);
}

bool task_is_killed(const struct task *t)
{
    return t->must_exit;
}

void sys_alarm(struct task *t, uint64_t after_us)
{
    t->alarm_us = after_us ? clock_us + after_us : 0;
}

int sys_sleep(struct task *t, uint64_t us)
{
    const uint64_t until_us = clock_us + us;
    signals_enter(t, SYS_clock_nanosleep, 0, 0, 0);
    while (clock_us < until_us && !signals_are_pending(t))
        signals_wait(t, until_us);
    return signals_leave(t, clock_us < until_us ? -EINTR : 0);
}
