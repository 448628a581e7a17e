/* SPDX-License-Identifier: MIT */
/*
 * timer.h - the mount's timers: what is due later, or now but not within this call.
 *
 * There are only a few delays, so each has a queue in which timers stand in the order of their
 * deadlines; starting and stopping one is a change of two pointers. TIMER_NOW puts off what must
 * not happen inside a callback of libfuse.
 *
 * A process that was stopped, or starved, finds its timers run out before it reads the requests
 * that came in time; and if the whole machine stood still, the next request was only about to come.
 * So a timer may be told to expire `behind_requests`: only once all that waits has been read. One
 * that is found much too late starts over, once.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TIMER_H
#define RAFTFS_FUSE_TIMER_H

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "base/list.h"

enum timer_delay {
    TIMER_NOW,
    TIMER_150_US,
    TIMER_10_MS,
    TIMER_20_MS,
    TIMER_50_MS,
    TIMER_250_MS,
    TIMER_1_S,
    TIMER_STRETCHED_1_S, /* longer in some tests (base/stretch.h) */
    TIMER_DELAYS
};

struct timer {
    struct list_link link; /* in no list: not running */
    uint64_t due_us;
    enum timer_delay delay;
    bool behind_requests;
    bool started_over;
    void (*expired)(struct timer *timer); /* may free it */
};

struct timers {
    int alarm_fd; /* a timerfd: libuv's timers count whole milliseconds */
    uv_poll_t alarm;
    uint64_t alarm_us; /* when it goes off; UINT64_MAX: not at all */
    struct list queues[TIMER_DELAYS];
    struct list overdue;              /* those that wait until requests have been read */
    void (*read_requests)(void *ctx); /* timers_all_read() follows, now or later */
    void *ctx;
    bool closed;
};

void timers_init(struct timers *timers, uv_loop_t *loop, void (*read_requests)(void *ctx),
                 void *ctx);

/* Timers that still run never expire, nor do later ones. Gives the handle back to the loop. */
void timers_close(struct timers *timers);

/* Starting a running timer starts it over; stopping a stopped one does nothing. */
void timer_start(struct timers *timers, struct timer *timer, enum timer_delay delay);
void timer_stop(struct timer *timer);

/* For a test: those that run with this delay expire now. */
void timers_expire(struct timers *timers, enum timer_delay delay);

/* Whether timers wait for timers_all_read(). */
bool timers_are_overdue(const struct timers *timers);

/* Every request that came before has been read. */
void timers_all_read(struct timers *timers);

static inline bool timer_runs(const struct timer *timer)
{
    return list_is_linked(&timer->link);
}

#endif
