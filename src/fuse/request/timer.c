/* SPDX-License-Identifier: MIT */
#include "fuse/request/timer.h"

#include <errno.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/stretch.h"
#include "base/thread.h"

enum { LATE_US = 5 * 1000 }; /* the loop was away: it looks sooner even on busy machines */

static const uint64_t delay_us[TIMER_DELAYS] = {0,         150,        10 * 1000,   20 * 1000,
                                                50 * 1000, 250 * 1000, 1000 * 1000, 1000 * 1000};

/* The timer that is due first; NULL if none runs. */
static struct timer *earliest(struct timers *timers)
{
    struct timer *first = NULL;
    for (int i = 0; i < TIMER_DELAYS; i++) {
        struct timer *timer = list_entry(list_first(&timers->queues[i]), struct timer, link);
        if (timer && (!first || timer->due_us < first->due_us))
            first = timer;
    }
    return first;
}

/* UINT64_MAX: never. Setting it also clears an expiry. */
static void set_alarm(struct timers *timers, uint64_t due_us)
{
    struct itimerspec when = {0};
    if (due_us != UINT64_MAX)
        when.it_value = (struct timespec){.tv_sec = (time_t)(due_us / 1000000),
                                          .tv_nsec = (long)(due_us % 1000000 * 1000)};
    timers->alarm_us = due_us;
    timerfd_settime(timers->alarm_fd, TFD_TIMER_ABSTIME, &when, NULL);
}

/* Most timers are stopped long before they are due, so the alarm is only ever set earlier. */
static void start(struct timers *timers, struct timer *timer)
{
    uint64_t us = delay_us[timer->delay];
    timer->due_us = clock_mono_us() + (timer->delay == TIMER_STRETCHED_1_S ? stretched(us) : us);
    list_push_back(&timers->queues[timer->delay], &timer->link);
    if (timer->due_us < timers->alarm_us && !timers->closed)
        set_alarm(timers, timer->due_us);
}

static void expire(struct timers *timers, struct timer *timer, uint64_t now_us)
{
    timer_stop(timer);
    if (timer->behind_requests && !timer->started_over && now_us > timer->due_us + LATE_US) {
        timer->started_over = true;
        start(timers, timer);
    } else if (timer->behind_requests) {
        list_push_back(&timers->overdue, &timer->link);
    } else {
        timer->expired(timer);
    }
}

/* Those that are started meanwhile have the next turn, or TIMER_NOW could go on for ever. */
static void on_alarm(uv_poll_t *alarm, int status, int events)
{
    (void)status;
    (void)events;
    struct timers *timers = alarm->data;
    uint64_t now_us = clock_mono_us();
    struct timer *timer;
    timers->alarm_us = 0;
    while ((timer = earliest(timers)) && timer->due_us < now_us)
        expire(timers, timer, now_us);
    if (timers_are_overdue(timers))
        timers->read_requests(timers->ctx);
    timer = earliest(timers);
    if (!timers->closed)
        set_alarm(timers, timer ? timer->due_us : UINT64_MAX);
}

bool timers_are_overdue(const struct timers *timers)
{
    return !list_is_empty(&timers->overdue);
}

void timers_all_read(struct timers *timers)
{
    for (struct list_link *link; (link = list_pop_front(&timers->overdue));) {
        struct timer *timer = list_entry(link, struct timer, link);
        timer->expired(timer);
    }
}

void timers_expire(struct timers *timers, enum timer_delay delay)
{
    list_splice(&timers->overdue, &timers->queues[delay]);
    timers_all_read(timers);
}

void timers_init(struct timers *timers, uv_loop_t *loop, void (*read_requests)(void *ctx),
                 void *ctx)
{
    timers->alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (timers->alarm_fd < 0)
        report_fatal("cannot create a timer: %s; raise the limit of open files", strerror(errno));
    uv_poll_init(loop, &timers->alarm, timers->alarm_fd);
    uv_poll_start(&timers->alarm, UV_READABLE, on_alarm);
    timers->alarm.data = timers;
    timers->alarm_us = UINT64_MAX;
    timers->read_requests = read_requests;
    timers->ctx = ctx;
    timers->closed = false;
    for (int i = 0; i < TIMER_DELAYS; i++)
        list_init(&timers->queues[i]);
    list_init(&timers->overdue);
}

void timers_close(struct timers *timers)
{
    timers->closed = true;
    uv_close((uv_handle_t *)&timers->alarm, NULL);
    close(timers->alarm_fd);
}

void timer_start(struct timers *timers, struct timer *timer, enum timer_delay delay)
{
    debug_assert_thread("loop");
    timer_stop(timer);
    timer->delay = delay;
    timer->started_over = false;
    start(timers, timer);
}

void timer_stop(struct timer *timer)
{
    if (timer_runs(timer))
        list_remove(&timer->link);
}
