/* SPDX-License-Identifier: MIT */
#include "cluster/keepers.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "cluster/host.h"
#include "fuse/keeper/keeper.h"
#include "fuse/keeper/lifeline.h"
#include "machine/descriptor.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

/* The supervisor tries again each second, and a daemon's threads can be late. */
enum { REPLACEMENT_US = 1500 * MS };

static struct keeper_process {
    struct daemon *daemon;
    char *socket_ino;
    uint64_t missing_until_us;
    bool has_dropped_queue;
    int lifeline; /* in its daemon */
} keepers[NODES];

static int spawned_input; /* the descriptor that the next child gets as its first */

bool keepers_run(int node)
{
    return keepers[node].daemon && !keepers[node].daemon->has_ended;
}

bool keepers_hold(int node)
{
    return keepers_run(node) && clock_us >= keepers[node].missing_until_us;
}

static void *end_keeper(void *daemon)
{
    daemon_end(daemon);
    return NULL;
}

void keepers_kill(int node)
{
    struct keeper_process *k = &keepers[node];
    const uint64_t paused_us = hosts[node].daemon->paused_until_us;
    k->missing_until_us = (paused_us > clock_us ? paused_us : clock_us) + REPLACEMENT_US;
    if (k->daemon && k->daemon == daemon_current())
        fiber_start("kill", (uint64_t)node, end_keeper, k->daemon);
    else if (k->daemon)
        daemon_end(k->daemon);
}

/* ---- Spawning ---- */

/* With a socket as its standard error, it leaves the real one alone. */
static void *run_keeper(void *arg)
{
    const struct keeper_process *k = arg;
    dup2(eventfd(0, 0), STDERR_FILENO);
    const int status = keeper_main_own(host_current()->dir, k->socket_ino, false);
    trace(TRACE_CALLS, "the keeper of n%d exits with %d", fiber_node() + 1, status);
    if (k->daemon == daemon_current() && (status != 0) != k->has_dropped_queue)
        fail("a keeper's exit status does not tell whether it has dropped buffered changes");
    return NULL;
}

WRAP(bool, spool_report_losses, const struct ledger *ledger, const char *why)
{
    struct keeper_process *k = &keepers[fiber_node()];
    const bool has_any = __real_spool_report_losses(ledger, why);
    k->has_dropped_queue |= has_any && k->daemon == daemon_current();
    return has_any;
}

WRAP(int, posix_spawn_file_actions_adddup2, posix_spawn_file_actions_t *actions, int from, int to)
{
    if (to == STDIN_FILENO)
        spawned_input = from;
    return 0;
}

WRAP(int, posix_spawn, pid_t *child, const char *path, const posix_spawn_file_actions_t *actions,
     const posix_spawnattr_t *attributes, char *const argv[], char *const environment[])
{
    struct keeper_process *k = &keepers[fiber_node()];
    if (strcmp(argv[0], KEEPER_NAME) != 0)
        fail("simulator: the child %s is not modelled", argv[0]);
    k->has_dropped_queue = false;
    k->socket_ino = memory_strdup(argv[2]);
    k->daemon = daemon_start(fiber_node(), run_keeper, k);
    k->daemon->is_keeper = true;
    descriptor_install(k->daemon, STDIN_FILENO, descriptor_find(spawned_input, NULL), 0);
    *child = k->daemon->pid;
    return 0;
}

WRAP(pid_t, waitpid, pid_t child, int *status, int flags)
{
    return daemon_current() ? child : __real_waitpid(child, status, flags);
}

/* ---- What a keeper does to its process, and must not do to the simulator's ---- */

WRAP(pid_t, fork, void)
{
    return daemon_current() ? 0 : __real_fork();
}

WRAP(pid_t, setsid, void)
{
    return daemon_current() ? getpid() : __real_setsid();
}

WRAP(int, chdir, const char *path)
{
    return daemon_current() ? 0 : __real_chdir(path);
}

WRAP(int, prctl, int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d)
{
    return daemon_current() ? 0 : __real_prctl(option, a, b, c, d);
}

WRAP(int, sigprocmask, int how, const sigset_t *signals, sigset_t *old)
{
    return daemon_current() ? 0 : __real_sigprocmask(how, signals, old);
}

WRAP(sighandler_t, signal, int number, sighandler_t handler)
{
    return daemon_current() ? SIG_DFL : __real_signal(number, handler);
}

WRAP(int, signalfd, int fd, const sigset_t *signals, int flags)
{
    return eventfd(0, flags);
}

WRAP(void, report_start_writer, void)
{
}

/* ---- The daemon's side ---- */

WRAP(int, lifeline_hold, struct lifeline *lifeline, const char *thread_name, int fd)
{
    lifeline->fd = keepers[fiber_node()].lifeline = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    return 0;
}

static void *stay_stuck(void *until_us)
{
    close(keepers[fiber_node()].lifeline);
    fiber_wait(NULL, *(uint64_t *)until_us);
    memory_free(until_us);
    return NULL;
}

void keepers_delay_exit(const struct daemon *daemon, uint64_t until_us)
{
    if (!keepers_hold(daemon->node))
        return;
    uint64_t *copy = memory_alloc(sizeof(*copy));
    *copy = until_us;
    descriptors_copy(daemon_start(daemon->node, stay_stuck, copy), daemon);
}

WRAP(void, lifeline_release, struct lifeline *lifeline)
{
    close(lifeline->fd);
}

WRAP(struct guard *, guard_start, const char *mountpoint)
{
    return NULL;
}

/* The simulator may itself run under systemd. */
WRAP(bool, service_instance, char *instance)
{
    instance[0] = '\0';
    return false;
}
