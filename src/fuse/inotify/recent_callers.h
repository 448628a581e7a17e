/* SPDX-License-Identifier: MIT */
/*
 * recent_callers.h - the threads that may just have set a watch.
 *
 * inotify_add_watch(2) checks permissions, for which the kernel sends GETATTR unless it has cached
 * the attributes. Looking at the few threads that have sent one costs far less than a scan of all
 * processes, and tells whether a scan is needed now (relay.c). This is only a hint: threads
 * displace each other, and a watch that is missed here is found by the next regular scan.
 *
 * The loop notes callers; any thread may read.
 */
#ifndef RAFTFS_FUSE_INOTIFY_RECENT_CALLERS_H
#define RAFTFS_FUSE_INOTIFY_RECENT_CALLERS_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    RECENT_CALLERS = 64,
    RECENT_CALL_US = 100 * 1000, /* from a caller's request until it has its watch, at most */
};

/* All zero at first. */
struct recent_callers {
    _Atomic(pid_t) threads[RECENT_CALLERS]; /* by a hash */
    _Atomic(uint64_t) called_us[RECENT_CALLERS];
    _Atomic(uint64_t) last_us;
};

static inline void recent_callers_note(struct recent_callers *all, pid_t thread, uint64_t now_us)
{
    if (thread <= 0)
        return;
    atomic_store_explicit(&all->threads[thread % RECENT_CALLERS], thread, memory_order_relaxed);
    atomic_store_explicit(&all->called_us[thread % RECENT_CALLERS], now_us, memory_order_relaxed);
    atomic_store_explicit(&all->last_us, now_us, memory_order_relaxed);
}

/* Whether any of them may have set a watch after that time. */
static inline bool recent_callers_any(const struct recent_callers *all, uint64_t since_us)
{
    return all->last_us + RECENT_CALL_US > since_us;
}

/* Those threads, and 0 in the other places. */
static inline void recent_callers_list(const struct recent_callers *all, uint64_t since_us,
                                       pid_t threads[RECENT_CALLERS])
{
    for (int i = 0; i < RECENT_CALLERS; i++)
        threads[i] = all->called_us[i] + RECENT_CALL_US > since_us ? all->threads[i] : 0;
}

#endif
