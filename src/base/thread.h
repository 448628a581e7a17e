/* SPDX-License-Identifier: MIT */
/*
 * thread.h - how a thread begins (with a name, which top -H, perf and a debugger show) and waits,
 * and how a test build checks on which thread a function runs.
 */
#ifndef RAFTFS_BASE_THREAD_H
#define RAFTFS_BASE_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/debug_assert.h"

/*
 * Starts a thread, to be joined by the caller. `name` has at most 15 bytes, and must outlive it. A
 * node that cannot have its threads ends (report.h): none of them can be done without. Any thread.
 */
void thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg);

/*
 * Starts a detached thread. `name` must outlive it. Returns 0 or an errno. Any thread.
 *
 * Never use pthread_detach() on another thread: glibc's reads the thread's descriptor after marking
 * it as detached, and crashes if the thread has ended and its stack was unmapped in between.
 */
int thread_try_detached(const char *name, void *(*run)(void *arg), void *arg);

/* The same, for a thread that the node cannot do without. */
void thread_start_detached(const char *name, void *(*run)(void *arg), void *arg);

/*
 * Waits for a signal, at most until clock_mono_us() says `until_us` (UINT64_MAX: for ever), so
 * setting the system's time changes nothing. False: that time has come.
 */
bool thread_wait_until(pthread_cond_t *signalled, pthread_mutex_t *lock, uint64_t until_us);

/*
 * Whether the caller may use what belongs to the thread of this name: it got that name from
 * thread_start(), or it is the main thread and no such thread runs. So the main thread has that
 * state before the start and after the join, and a test without threads has every role. "main"
 * names only the main thread.
 */
bool thread_acts_as(const char *name);

/* Whether the caller has locked it. */
bool thread_holds(const pthread_mutex_t *lock);

#define debug_assert_thread(name) debug_assert(thread_acts_as(name))
#define debug_assert_locked(lock) debug_assert(thread_holds(lock))

#endif
