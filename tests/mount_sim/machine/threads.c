/* SPDX-License-Identifier: MIT */
/*
 * threads.c - POSIX threads, mutexes, condition variables and semaphores, on fibers.
 *
 * A mutex keeps its owner where glibc does, since thread_holds() reads that. Every thread with a
 * name can be preempted when it unlocks one.
 */
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>

#include "machine/fiber_state.h"
#include "machine/random.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

/* ---- Threads ---- */

static struct fiber *fiber_of(pthread_t thread)
{
    return (struct fiber *)thread; /* NOLINT(performance-no-int-to-ptr) */
}

WRAP(int, pthread_create, pthread_t *out, const pthread_attr_t *attributes, void *(*run)(void *),
     void *arg)
{
    int state = PTHREAD_CREATE_JOINABLE;
    if (!daemon_current())
        fail("simulator: a thread is started outside of a daemon");
    if (attributes)
        pthread_attr_getdetachstate(attributes, &state);
    struct fiber *fiber = fiber_start_in(daemon_current(), "thread", run, arg);
    fiber->is_joinable = state == PTHREAD_CREATE_JOINABLE;
    fiber->is_detached = !fiber->is_joinable;
    *out = (pthread_t)fiber;
    return 0;
}

WRAP(pthread_t, pthread_self, void)
{
    return (pthread_t)fiber_current;
}

WRAP(int, pthread_setname_np, pthread_t thread, const char *name)
{
    struct fiber *fiber = fiber_of(thread);
    fiber->who = random_key(name, (uint64_t)fiber->daemon->node);
    fiber->is_preemptible = true;
    return 0;
}

static int join_until(struct fiber *fiber, uint64_t until_us)
{
    while (fiber->phase == FIBER_LIVES)
        if (!fiber_wait(fiber, until_us))
            return ETIMEDOUT;
    fiber->phase = FIBER_FREE;
    return 0;
}

WRAP(int, pthread_join, pthread_t thread, void **result)
{
    (void)result; /* src/ asks for none */
    return join_until(fiber_of(thread), NEVER);
}

WRAP(int, pthread_timedjoin_np, pthread_t thread, void **result, const struct timespec *until)
{
    (void)result;
    return join_until(fiber_of(thread), clock_us_at(CLOCK_REALTIME, until));
}

WRAP(int, pthread_getcpuclockid, pthread_t thread, clockid_t *clock)
{
    (void)thread;
    *clock = CLOCK_THREAD_CPUTIME_ID;
    return 0;
}

/* ---- Mutexes ---- */

WRAP(int, pthread_mutex_trylock, pthread_mutex_t *mutex)
{
    if (mutex->__data.__owner)
        return EBUSY;
    mutex->__data.__owner = fiber_current->thread;
    return 0;
}

static int lock_until(pthread_mutex_t *mutex, uint64_t until_us)
{
    while (__wrap_pthread_mutex_trylock(mutex) != 0) {
        mutex->__data.__nusers = 1; /* a fiber waits */
        if (!fiber_wait(mutex, until_us))
            return ETIMEDOUT;
    }
    return 0;
}

static void unlock(pthread_mutex_t *mutex)
{
    if (mutex->__data.__nusers)
        fiber_wake(mutex);
    mutex->__data.__owner = 0;
    mutex->__data.__nusers = 0;
}

WRAP(int, pthread_mutex_lock, pthread_mutex_t *mutex)
{
    return lock_until(mutex, NEVER);
}

WRAP(int, pthread_mutex_timedlock, pthread_mutex_t *mutex, const struct timespec *until)
{
    return lock_until(mutex, clock_us_at(CLOCK_REALTIME, until));
}

WRAP(int, pthread_mutex_unlock, pthread_mutex_t *mutex)
{
    unlock(mutex);
    if (fiber_current->is_preemptible)
        fiber_preempt();
    return 0;
}

/* ---- Condition variables ---- */

static int await_signal(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until_us)
{
    unlock(mutex);
    const bool was_woken = fiber_wait(condition, until_us);
    lock_until(mutex, NEVER);
    return was_woken ? 0 : ETIMEDOUT;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    return await_signal(condition, mutex, NEVER);
}

WRAP(int, pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex,
     clockid_t clock, const struct timespec *until)
{
    return await_signal(condition, mutex, clock_us_at(clock, until));
}

WRAP(int, pthread_cond_signal, pthread_cond_t *condition)
{
    fiber_wake_own(condition, 1);
    return 0;
}

WRAP(int, pthread_cond_broadcast, pthread_cond_t *condition)
{
    fiber_wake_own(condition, UINT_MAX);
    return 0;
}

/* ---- Semaphores ---- */

static int take_until(sem_t *semaphore, uint64_t until_us)
{
    while (sem_trywait(semaphore) != 0) {
        if (!fiber_wait(semaphore, until_us)) {
            errno = ETIMEDOUT;
            return -1;
        }
    }
    return 0;
}

WRAP(int, sem_post, sem_t *semaphore)
{
    fiber_wake(semaphore);
    return __real_sem_post(semaphore);
}

WRAP(int, sem_wait, sem_t *semaphore)
{
    return take_until(semaphore, NEVER);
}

WRAP(int, sem_clockwait, sem_t *semaphore, clockid_t clock, const struct timespec *until)
{
    return take_until(semaphore, clock_us_at(clock, until));
}
