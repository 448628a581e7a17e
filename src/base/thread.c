/* SPDX-License-Identifier: MIT */
#include "base/thread.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"

static void require_started(const char *name, int error)
{
    if (error)
        report_fatal("cannot start the thread '%s': %s; raise the thread limit (ulimit -u, or the "
                     "service's TasksMax)",
                     name, strerror(error));
}

void thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg)
{
    require_started(name, pthread_create(thread, NULL, run, arg));
    pthread_setname_np(*thread, name);
}

struct detached {
    const char *name;
    void *(*run)(void *arg);
    void *arg;
};

/* The thread sets its own name: the creator cannot know whether it is still running. */
static void *run_detached(void *arg)
{
    const struct detached start = *(struct detached *)arg;
    free(arg);
    pthread_setname_np(pthread_self(), start.name);
    return start.run(start.arg);
}

int thread_try_detached(const char *name, void *(*run)(void *arg), void *arg)
{
    struct detached *start = malloc(sizeof(*start));
    if (!start)
        return ENOMEM;
    *start = (struct detached){.name = name, .run = run, .arg = arg};
    pthread_t thread;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    int error = pthread_create(&thread, &attributes, run_detached, start);
    pthread_attr_destroy(&attributes);
    if (error)
        free(start);
    return error;
}

void thread_start_detached(const char *name, void *(*run)(void *arg), void *arg)
{
    require_started(name, thread_try_detached(name, run, arg));
}

bool thread_wait_until(pthread_cond_t *signalled, pthread_mutex_t *lock, uint64_t until_us)
{
    if (until_us == UINT64_MAX)
        return pthread_cond_wait(signalled, lock) == 0;
    struct timespec until = {.tv_sec = (time_t)(until_us / 1000000),
                             .tv_nsec = (long)(until_us % 1000000) * 1000};
    return pthread_cond_clockwait(signalled, lock, CLOCK_MONOTONIC, &until) == 0;
}
