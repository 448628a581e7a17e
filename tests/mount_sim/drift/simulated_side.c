/* SPDX-License-Identifier: MIT */
/* simulated_side.c - runs the cases of side.h on the first node's simulated kernel. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/memory.h"
#include "drift/side.h"
#include "kernel/kernel.h"
#include "kernel/request_text.h"
#include "kernel/system_calls.h"
#include "machine/fiber.h"

struct start {
    struct task *task;
    side_program *program;
};

static pid_t last_lock_waiter;

void side_log(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
}

/* An INTERRUPT has no other step than being read. */
static void on_message(const struct kernel_message *m)
{
    char text[REQUEST_TEXT_BYTES];
    const uint32_t opcode = m->request->opcode;
    if (m->step == (opcode == FUSE_INTERRUPT ? KERNEL_READ : KERNEL_SENT))
        side_log("%" PRIu64 " %s", m->request->unique, request_text(m->request, text));
    if (m->step == KERNEL_READ && opcode == FUSE_SETLKW) {
        last_lock_waiter = (pid_t)m->request->pid;
        fiber_wake(&last_lock_waiter);
    }
}

void side_await_lock_request(const struct task *t)
{
    while (last_lock_waiter != t->id)
        fiber_wait(&last_lock_waiter, NEVER);
}

static void *run(void *arg)
{
    const struct start start = *(const struct start *)arg;
    memory_free(arg);
    side_log("task %d", start.task->id);
    start.program(start.task);
    if (start.task->phase == TASK_LIVES)
        sys_exit(start.task);
    return NULL;
}

static struct task *start_task(struct task *t, side_program *program)
{
    struct start *start = memory_alloc(sizeof(*start));
    *start = (struct start){t, program};
    fiber_start("case", (uint64_t)t->id, run, start);
    return t;
}

struct task *side_fork(struct task *t, side_program *program)
{
    return start_task(sys_fork(t), program);
}

struct task *side_clone_thread(struct task *t, side_program *program)
{
    return start_task(sys_clone_thread(t), program);
}

void simulated_side_run(void)
{
    struct task *holder = task_spawn(0, 0, 0);
    sys_open(holder, "/.raft", O_RDONLY, 0);
    sys_open(holder, "/.status", O_RDONLY, 0);
    kernel_watch(on_message);
    cases_run(task_spawn(0, 0, 0));
}
