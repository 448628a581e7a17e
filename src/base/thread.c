/* SPDX-License-Identifier: MIT */
#include "base/thread.h"

#include <string.h>

#include "base/report.h"

void thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg)
{
    int error = pthread_create(thread, NULL, run, arg);
    if (error)
        report_fatal("cannot start the thread '%s': %s; raise the thread limit (ulimit -u, or the "
                     "service's TasksMax)",
                     name, strerror(error));
    pthread_setname_np(*thread, name);
}

bool thread_wait_until(pthread_cond_t *signalled, pthread_mutex_t *lock, uint64_t until_us)
{
    if (until_us == UINT64_MAX)
        return pthread_cond_wait(signalled, lock) == 0;
    struct timespec until = {.tv_sec = (time_t)(until_us / 1000000),
                             .tv_nsec = (long)(until_us % 1000000) * 1000};
    return pthread_cond_clockwait(signalled, lock, CLOCK_MONOTONIC, &until) == 0;
}
