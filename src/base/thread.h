/* SPDX-License-Identifier: MIT */
/*
 * thread.h - how a thread begins (with a name, which top -H, perf and a debugger show) and waits.
 */
#ifndef RAFTFS_BASE_THREAD_H
#define RAFTFS_BASE_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/*
 * Starts a thread, to be joined by the caller. `name` has at most 15 bytes. A node that cannot have
 * its threads ends (report.h): none of them can be done without. Any thread.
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

#endif
