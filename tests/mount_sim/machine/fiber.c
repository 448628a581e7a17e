/* SPDX-License-Identifier: MIT */
#include "machine/fiber.h"

#include <errno.h>
#include <link.h>
#include <string.h>

#include "base/memory.h"
#include "base/number.h"
#include "machine/fiber_state.h"
#include "machine/random.h"
#include "schedule/outcome.h"

enum { FIBERS = 512 };

/* A wake-up takes less than one of these times, doubled fewer than DOUBLINGS times. */
enum { PROMPT_US = 4, LATE_US = 500, DOUBLINGS = 7 };

static struct fiber fibers[FIBERS], *fibers_end = fibers + 1;
struct fiber *fiber_current = fibers;

static unsigned late_one_in, preempted_one_in;
static uint64_t preempted_us;

/* The program's own thread-local variables. Those of shared libraries are not swapped. */
static struct {
    char *at;
    size_t bytes;
    char *initial;
} thread_locals;

static int find_thread_locals(struct dl_phdr_info *info, size_t size, void *ctx)
{
    (void)size;
    (void)ctx;
    for (int i = 0; i < info->dlpi_phnum; i++)
        if (info->dlpi_phdr[i].p_type == PT_TLS)
            thread_locals.bytes = info->dlpi_phdr[i].p_memsz;
    thread_locals.at = info->dlpi_tls_data;
    return 1; /* the program comes first */
}

void fibers_init(void)
{
    dl_iterate_phdr(find_thread_locals, NULL);
    thread_locals.initial = memory_alloc(thread_locals.bytes);
    memcpy(thread_locals.initial, thread_locals.at, thread_locals.bytes);
    *fiber_current = (struct fiber){.phase = FIBER_LIVES,
                                    .thread = DAEMON_PID - 1,
                                    .thread_locals = memory_alloc(thread_locals.bytes)};
    daemons_init();
}

void fibers_choose_pace(void)
{
    late_one_in = RANDOM_ONE_OF("late wake-ups", 0, 0, 300, 50, 10);
    preempted_one_in = RANDOM_ONE_OF("preemptions", 0, 0, 30, 5);
}

bool fibers_wake_late(void)
{
    return late_one_in != 0;
}

/* ---- Waiting ---- */

/* Never 0, so that time passes in every loop that waits. */
static uint64_t latency_us(const struct fiber *f)
{
    uint64_t bits = random_below("wake-up", f->who, UINT64_MAX);
    const bool is_late = late_one_in && (uint16_t)bits % late_one_in == 0;
    bits >>= 16;
    const uint64_t below = (uint64_t)(is_late ? LATE_US : PROMPT_US) << bits % DOUBLINGS;
    return 1 + bits / DOUBLINGS % below;
}

static struct fiber *find_next(uint64_t *next_us)
{
    struct fiber *next = NULL;
    *next_us = NEVER;
    for (struct fiber *f = fibers; f < fibers_end; f++) {
        if (f->due_us >= *next_us)
            continue;
        const uint64_t due_us = max_of(f->due_us, f->daemon ? f->daemon->paused_until_us : 0);
        if (due_us < *next_us) {
            next = f;
            *next_us = due_us;
        }
    }
    return next;
}

static void switch_away(void)
{
    uint64_t next_us;
    struct fiber *from = fiber_current, *next = find_next(&next_us);
    if (!next)
        fail("hang: all threads wait");
    raise_to(&clock_us, next_us);
    if (next == from)
        return;
    const int error = errno;
    memcpy(from->thread_locals, thread_locals.at, thread_locals.bytes);
    memcpy(thread_locals.at, next->thread_locals, thread_locals.bytes);
    if (next->daemon)
        daemon_load_globals(next->daemon);
    fiber_current = next;
    stack_switch(&from->stack, &next->stack);
    errno = error;
}

bool fiber_wait(const void *what, uint64_t until_us)
{
    struct fiber *self = fiber_current;
    self->awaited = what;
    self->due_us = until_us;
    switch_away();
    const bool was_woken = what && !self->awaited;
    self->awaited = NULL;
    return was_woken;
}

static void wake(struct fiber *f)
{
    f->awaited = NULL;
    f->due_us = min_of(f->due_us, clock_us + latency_us(f));
}

void fiber_wake(const void *what)
{
    for (struct fiber *f = fibers; what && f < fibers_end; f++)
        if (f->awaited == what)
            wake(f);
}

void fiber_wake_own(const void *what, unsigned most)
{
    const struct daemon *own = fiber_current->daemon;
    for (struct fiber *f = fibers; f < fibers_end && most > 0; f++) {
        if (f->awaited == what && (f->daemon == own || !own)) {
            wake(f);
            most--;
        }
    }
}

void fiber_sleep(uint64_t us)
{
    fiber_wait(NULL, clock_us + us + latency_us(fiber_current));
}

void fiber_preempt(void)
{
    if (fiber_current->is_detached && preempted_us)
        fiber_wait(&preempted_us, clock_us + preempted_us);
    else if (random_chance("preemption", fiber_current->who, preempted_one_in))
        fiber_sleep(0);
}

void fibers_delay_detached(uint64_t us)
{
    preempted_us = us;
}

void fibers_resume_detached(void)
{
    fiber_wake(&preempted_us);
}

/* ---- Beginning and end ---- */

static void begin(void)
{
    struct fiber *self = fiber_current;
    stack_note_begun();
    self->run(self->arg);
    if (self->daemon && self->thread == self->daemon->pid)
        daemon_end(self->daemon);
    self->phase = self->is_joinable ? FIBER_AWAITS_JOIN : FIBER_FREE;
    fiber_wake(self);
    fiber_wait(NULL, NEVER);
}

static struct fiber *find_free(void)
{
    struct fiber *f = fibers;
    while (f < fibers_end && f->phase != FIBER_FREE)
        f++;
    if (f == fibers + FIBERS)
        fail("simulator: more than %d threads", FIBERS);
    if (f == fibers_end) {
        f->thread_locals = memory_alloc(thread_locals.bytes);
        fibers_end++;
    }
    return f;
}

struct fiber *fiber_start(const char *name, uint64_t number, void *(*run)(void *arg), void *arg)
{
    struct fiber *f = find_free();
    *f = (struct fiber){.phase = FIBER_LIVES,
                        .thread = fibers->thread,
                        .who = random_key(name, number),
                        .run = run,
                        .arg = arg,
                        .stack = f->stack,
                        .thread_locals = f->thread_locals};
    f->due_us = clock_us + latency_us(f);
    memcpy(f->thread_locals, thread_locals.initial, thread_locals.bytes);
    stack_prepare(&f->stack, begin);
    return f;
}

struct fiber *fiber_start_in(struct daemon *daemon, const char *name, void *(*run)(void *arg),
                             void *arg)
{
    if (daemon->threads == DAEMON_THREADS)
        fail("hang: a daemon starts threads without end");
    struct fiber *f = fiber_start(name, (uint64_t)daemon->node, run, arg);
    f->daemon = daemon;
    f->thread = daemon->pid + (pid_t)daemon->threads++;
    return f;
}

void fibers_end_all(const struct daemon *daemon)
{
    const bool ends_caller = fiber_current->daemon == daemon;
    for (struct fiber *f = fibers; f < fibers_end; f++) {
        if (f->daemon != daemon)
            continue;
        f->phase = FIBER_FREE;
        f->awaited = NULL;
        f->due_us = NEVER;
    }
    if (ends_caller)
        switch_away();
}

struct fiber *fiber_of_thread(pid_t thread)
{
    for (struct fiber *f = fibers; f < fibers_end; f++)
        if (f->phase == FIBER_LIVES && f->thread == thread)
            return f;
    return NULL;
}

int fiber_node(void)
{
    return fiber_current->daemon ? fiber_current->daemon->node : -1;
}
