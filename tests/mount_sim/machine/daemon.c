/* SPDX-License-Identifier: MIT */
#include "machine/daemon.h"

#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "machine/descriptor.h"
#include "machine/fiber_state.h"
#include "machine/wrap.h"

extern uint64_t daemon_globals_begin[], daemon_globals_end[]; /* globals.ld */

static uint64_t *initial_globals;
static struct daemon *loaded; /* whose globals are in place */
static struct daemon *latest;

static size_t global_words(void)
{
    return ((uintptr_t)daemon_globals_end - (uintptr_t)daemon_globals_begin) / sizeof(uint64_t);
}

#ifdef __SANITIZE_ADDRESS__
/* Not memcpy(), since ASan's red zones lie between the variables. */
__attribute__((no_sanitize("address", "undefined"))) static void copy_globals(volatile uint64_t *to,
                                                                              const uint64_t *from)
{
    for (size_t i = 0, words = global_words(); i < words; i++)
        to[i] = from[i];
}
#else
static void copy_globals(uint64_t *to, const uint64_t *from)
{
    memcpy(to, from, global_words() * sizeof(*to));
}
#endif

static uint64_t *duplicate_globals(const uint64_t *from)
{
    uint64_t *copy = memory_alloc(global_words() * sizeof(*copy));
    copy_globals(copy, from);
    return copy;
}

void daemons_init(void)
{
    initial_globals = duplicate_globals(daemon_globals_begin);
}

void daemon_load_globals(struct daemon *daemon)
{
    if (daemon == loaded)
        return;
    if (loaded)
        copy_globals(loaded->globals, daemon_globals_begin);
    copy_globals(daemon_globals_begin, daemon->globals);
    loaded = daemon;
}

struct daemon *daemon_start(int node, void *(*run)(void *arg), void *arg)
{
    struct daemon *daemon = memory_alloc(sizeof(*daemon));
    *daemon = (struct daemon){.node = node,
                              .pid = latest ? latest->pid + DAEMON_THREADS : DAEMON_PID,
                              .earlier = latest,
                              .globals = duplicate_globals(initial_globals)};
    latest = daemon;
    fiber_start_in(daemon, "main", run, arg);
    return daemon;
}

void daemon_end(struct daemon *daemon)
{
    if (daemon->has_ended)
        return;
    daemon->has_ended = true;
    descriptors_close_all(daemon);
    if (daemon->on_ended)
        daemon->on_ended(daemon);
    fiber_wake(daemon);
    fibers_end_all(daemon);
}

void daemons_end_all(void)
{
    for (struct daemon *daemon = latest; daemon; daemon = daemon->earlier)
        daemon_end(daemon);
}

struct daemon *daemon_current(void)
{
    return fiber_current->daemon;
}

struct daemon *daemon_of_thread(pid_t thread)
{
    const struct fiber *fiber = fiber_of_thread(thread);
    return fiber ? fiber->daemon : NULL;
}

WRAP(pid_t, getpid, void)
{
    return fiber_current->daemon ? fiber_current->daemon->pid : fiber_current->thread;
}

WRAP(pid_t, gettid, void)
{
    return fiber_current->thread;
}
