/* SPDX-License-Identifier: MIT */
/*
 * overdue.h - acts while a system call on a mount takes too long.
 *
 * Only a fatal signal ends a call on a mount that lingers, or whose daemon is stopped. So another
 * thread keeps the time. It can say why the program waits, or end the process.
 *
 * Any thread.
 */
#ifndef RAFTFS_BASE_OVERDUE_H
#define RAFTFS_BASE_OVERDUE_H

#include <pthread.h>
#include <stdint.h>

/* Runs on the other thread. Returns after how many more ms to run again; 0: never. */
typedef uint64_t overdue_fn(const void *arg, uint64_t waited_ms);

enum { OVERDUE_MS = 5000 }; /* before the first run */

struct overdue {
    uint64_t first_ms;
    overdue_fn *late;
    const void *arg;
    bool has_thread, has_ended;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t ended;
};

/* If no thread can be started, `late` never runs. */
void overdue_begin(struct overdue *o, overdue_fn *late, const void *arg);

/* The same with another time before the first run; 0: never. */
void overdue_begin_after(struct overdue *o, uint64_t first_ms, overdue_fn *late, const void *arg);

/* The thread is gone afterwards. errno is kept. */
void overdue_end(struct overdue *o);

#endif
