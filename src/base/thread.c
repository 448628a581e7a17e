/* SPDX-License-Identifier: MIT */
#include "base/thread.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/list.h"
#include "base/report.h"

static void require_started(const char *name, int error)
{
    if (error)
        report_fatal("cannot start the thread '%s': %s; raise the thread limit (ulimit -u, or the "
                     "service's TasksMax)",
                     name, strerror(error));
}

struct start {
    const char *name;
    void *(*run)(void *arg);
    void *arg;
    struct list_link link; /* in `running` */
};

/* The threads of thread_start(), from before they are created until their function has returned. */
static struct list running = {{&running.head, &running.head}};
static pthread_mutex_t running_lock = PTHREAD_MUTEX_INITIALIZER;
static _Thread_local const char *own_name;

static void *run_joinable(void *arg)
{
    struct start *start = arg;
    own_name = start->name;
    void *result = start->run(start->arg);
    pthread_mutex_lock(&running_lock);
    list_remove(&start->link);
    pthread_mutex_unlock(&running_lock);
    free(start);
    return result;
}

void thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg)
{
    struct start *start = malloc(sizeof(*start));
    require_started(name, start ? 0 : ENOMEM);
    *start = (struct start){.name = name, .run = run, .arg = arg};
    pthread_mutex_lock(&running_lock);
    list_push_back(&running, &start->link);
    pthread_mutex_unlock(&running_lock);
    require_started(name, pthread_create(thread, NULL, run_joinable, start));
    pthread_setname_np(*thread, name);
}

/* The thread sets its own name: the creator cannot know whether it is still running. */
static void *run_detached(void *arg)
{
    const struct start start = *(struct start *)arg;
    free(arg);
    pthread_setname_np(pthread_self(), start.name);
    return start.run(start.arg);
}

int thread_try_detached(const char *name, void *(*run)(void *arg), void *arg)
{
    struct start *start = malloc(sizeof(*start));
    if (!start)
        return ENOMEM;
    *start = (struct start){.name = name, .run = run, .arg = arg};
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

bool thread_acts_as(const char *name)
{
    if (own_name)
        return strcmp(own_name, name) == 0;
    bool runs = false;
    pthread_mutex_lock(&running_lock);
    list_for_each_entry (const struct start, start, &running, link)
        runs = runs || strcmp(start->name, name) == 0;
    pthread_mutex_unlock(&running_lock);
    return !runs && gettid() == getpid();
}

/* POSIX cannot tell, but glibc notes the owner. The ID is kept to save a system call. */
bool thread_holds(const pthread_mutex_t *lock)
{
    static _Thread_local pid_t self;
    if (self == 0 || self != lock->__data.__owner)
        self = gettid(); /* fork(2) changes it */
    return self == lock->__data.__owner;
}
