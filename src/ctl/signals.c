/* SPDX-License-Identifier: MIT */
#include "ctl/signals.h"

#include <signal.h>
#include <stddef.h>
#include <sys/signalfd.h>

#include "ctl/streams.h"

static const struct {
    int number;
    const char *name;
} signals[] = {{SIGINT, "SIGINT"}, {SIGQUIT, "SIGQUIT"}, {SIGTERM, "SIGTERM"}, {SIGHUP, "SIGHUP"}};

enum { SIGNALS = sizeof(signals) / sizeof(signals[0]) };

static bool defers;
static sigset_t deferred;

void signals_defer(void)
{
    sigset_t blocked;
    struct sigaction action;
    if (defers)
        return;
    defers = true;
    sigemptyset(&deferred);
    sigprocmask(SIG_BLOCK, NULL, &blocked);
    for (size_t i = 0; i < SIGNALS; i++)
        if (sigaction(signals[i].number, NULL, &action) == 0 && action.sa_handler != SIG_IGN &&
            !sigismember(&blocked, signals[i].number))
            sigaddset(&deferred, signals[i].number);
    sigprocmask(SIG_BLOCK, &deferred, NULL);
    streams_limit_waiting(signalfd(-1, &deferred, SFD_CLOEXEC)); /* it is never read */
}

/* The position of the first that is pending, or SIGNALS. */
static size_t find_pending(void)
{
    sigset_t pending;
    if (!defers || sigpending(&pending) < 0)
        return SIGNALS;
    size_t i = 0;
    while (i < SIGNALS &&
           !(sigismember(&pending, signals[i].number) && sigismember(&deferred, signals[i].number)))
        i++;
    return i;
}

bool signals_are_pending(void)
{
    return find_pending() < SIGNALS;
}

const char *signals_stop_request(void)
{
    size_t i = find_pending();
    return i < SIGNALS && signals[i].number != SIGHUP ? signals[i].name : NULL;
}

void signals_deliver(void)
{
    if (defers)
        sigprocmask(SIG_UNBLOCK, &deferred, NULL);
}
